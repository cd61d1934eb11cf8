package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
)

// outputWait is how long the children of a finished or killed program may keep its output open.
const outputWait = time.Second

// credentialProgram is the value of a credential_process setting. It replaces the SDK's provider, which needs a shell that
// the container image lacks, quotes the program's output in errors, and ignores its timeout while a child keeps that output
// open.
type credentialProgram string

// Retrieve implements aws.CredentialsProvider. Its errors omit the program's arguments and output, which may be secret.
func (p credentialProgram) Retrieve(ctx context.Context) (aws.Credentials, error) {
	words := p.words()
	if len(words) == 0 {
		return aws.Credentials{}, errors.New("credential_process names no program")
	}
	if _, err := exec.LookPath(words[0]); err != nil && strings.Contains(words[0], "=") { // the value may be a secret
		return aws.Credentials{}, errors.New("credential_process runs without a shell, so it cannot begin with NAME=VALUE: set the variable for the node instead")
	}
	ctx, cancel := context.WithTimeout(ctx, credentialsTime) // the SDK's cache removes the deadline if a role is assumed
	defer cancel()

	var output bytes.Buffer
	command := exec.CommandContext(ctx, words[0], words[1:]...)
	command.Stdout = &output
	command.WaitDelay = outputWait
	confine(command)
	if err := command.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return aws.Credentials{}, fmt.Errorf("credential_process %s: %w; run it as the same user to see its messages", words[0], err)
	}

	var response processcreds.CredentialProcessResponse
	if json.Unmarshal(output.Bytes(), &response) != nil {
		return aws.Credentials{}, fmt.Errorf("credential_process %s must print a JSON object with AccessKeyId and SecretAccessKey", words[0])
	}
	expires := aws.ToTime(response.Expiration)
	return aws.Credentials{
		AccessKeyID:     response.AccessKeyID,
		SecretAccessKey: response.SecretAccessKey,
		SessionToken:    response.SessionToken,
		CanExpire:       !expires.IsZero(),
		Expires:         expires,
	}, nil
}

var (
	// closingQuoteFirst matches a command whose first quote ends a word.
	closingQuoteFirst = regexp.MustCompile(`^[^"']*[^\s="'](["'])\s`)
	// openingQuote matches a quote that begins a word or the value of an option.
	openingQuote = regexp.MustCompile(`(^|[\s=])["']`)
	quotedText   = regexp.MustCompile(`"[^"]*"|'[^']*'`)
	commandWord  = regexp.MustCompile(`(?:"[^"]*"|'[^']*'|\S)+`)
)

// words splits the command at spaces outside quotes. As in the AWS CLI, no shell expands it.
func (p credentialProgram) words() []string {
	// The SDK's parser removes the outermost quotes if the command begins and ends with one.
	command := string(p)
	if info, err := os.Stat(command); err == nil && !info.IsDir() {
		return []string{command}
	}
	if match := closingQuoteFirst.FindStringSubmatch(command); match != nil {
		command = match[1] + command + match[1]
	}

	if !openingQuote.MatchString(command) { // earlier releases pass quotes inside a word to the program
		return strings.Fields(command)
	}
	words := commandWord.FindAllString(command, -1)
	for i, word := range words {
		words[i] = quotedText.ReplaceAllStringFunc(word, func(quoted string) string { return quoted[1 : len(quoted)-1] })
	}
	return words
}
