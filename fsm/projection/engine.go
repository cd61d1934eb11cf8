package projection

import (
	"fmt"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

// Engine is the latest version of the expression engine. A stored definition or schema keeps the version with which it
// was created, even when its rows are rebuilt.
const Engine = expr.Newest

// EngineAt returns the expression engine version for new definitions and schemas: the latest one that all nodes at
// clusterVersion support.
func EngineAt(clusterVersion uint32) int {
	switch {
	case clusterVersion < event.ClusterVersionDecimals:
		return expr.Doubles
	case clusterVersion < event.ClusterVersionNulls:
		return expr.Decimals
	}
	return expr.Nulls
}

// SchemaVersionAt returns the version of the rules for schemas that are registered under a cluster
// version, as in event.SchemaRegistered.
func SchemaVersionAt(clusterVersion uint32) uint32 {
	if clusterVersion < event.ClusterVersionForms {
		return 0
	}
	return clusterVersion
}

// checkEngine returns an error if this binary does not support an expression engine version.
func checkEngine(engine int) error {
	if engine < expr.Doubles || engine > Engine {
		return fmt.Errorf("needs expression engine %d, but this binary only supports engines up to %d: start a newer cairn-node", engine, Engine)
	}
	return nil
}
