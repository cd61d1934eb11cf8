// Package access defines the commands for tokens, sign-in, saved contexts and certificates.
package access
