package yamljson

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// shortLine is the JSON length below which a flat object or array is written on one line.
const shortLine = 72

// Write converts a JSON object to YAML. The members listed in order come first, followed by the rest. Numbers keep all
// their digits.
func Write(object []byte, order ...string) ([]byte, error) {
	dec := jsontext.NewDecoder(bytes.NewReader(object))
	root, err := node(dec)
	if err != nil {
		return nil, fmt.Errorf("write yaml: %w", err)
	}
	if root.Kind != yaml.MappingNode {
		return nil, fmt.Errorf("write yaml: %s is not an object", object)
	}

	sorted := yaml.Node{Kind: yaml.MappingNode}
	// The final "" selects the members that order does not list.
	for _, wanted := range append(slices.Clone(order), "") {
		for i := 0; i < len(root.Content); i += 2 { // names and values alternate
			name := root.Content[i].Value
			isRemaining := wanted == "" && !slices.Contains(order, name)
			if name == wanted || isRemaining {
				sorted.Content = append(sorted.Content, root.Content[i], root.Content[i+1])
			}
		}
	}

	var b bytes.Buffer
	enc := yaml.NewEncoder(&b)
	enc.SetIndent(2)
	if err := enc.Encode(&sorted); err != nil {
		return nil, fmt.Errorf("write yaml: %w", err)
	}
	return b.Bytes(), enc.Close()
}

// node converts the next JSON value to a YAML node.
func node(dec *jsontext.Decoder) (*yaml.Node, error) {
	begin := dec.InputOffset()
	token, err := dec.ReadToken()
	if err != nil {
		return nil, err
	}

	n := &yaml.Node{Kind: yaml.ScalarNode, Value: token.String()}
	switch token.Kind() {
	case '{', '[':
		n = &yaml.Node{Kind: yaml.MappingNode}
		end := jsontext.Kind('}')
		if token.Kind() == '[' {
			n.Kind = yaml.SequenceNode
			end = ']'
		}
		isFlat := true
		for dec.PeekKind() != end {
			child, err := node(dec)
			if err != nil {
				return nil, err
			}
			isLeaf := child.Kind == yaml.ScalarNode || len(child.Content) == 0
			isListField := n.Kind == yaml.MappingNode && child.Kind == yaml.SequenceNode
			isFlat = isFlat && (isLeaf || isListField)
			n.Content = append(n.Content, child)
		}
		if _, err := dec.ReadToken(); err != nil {
			return nil, err
		}
		if isFlat && dec.InputOffset()-begin < shortLine {
			n.Style = yaml.FlowStyle
		}
	case '"':
		n.Tag = "!!str"
		if strings.Contains(n.Value, "\n") {
			n.Style = yaml.LiteralStyle
		} else if strings.ContainsAny(n.Value, "{}'") {
			n.Style = yaml.DoubleQuotedStyle // the conventional quoting for expressions
		}
	}
	return n, nil
}
