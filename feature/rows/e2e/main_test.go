package e2e

import (
	"testing"

	"cairn/server/node/nodetest"
)

func TestMain(m *testing.M) { nodetest.Main(m) }
