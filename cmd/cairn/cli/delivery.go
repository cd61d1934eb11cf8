package cli

import (
	"errors"
	"fmt"
	"strconv"

	"cairn/client"
)

// These environment variables identify the delivery for which a program was started.
const (
	EnvGroup    = "CAIRN_GROUP"
	EnvPosition = "CAIRN_POSITION"
	EnvFence    = "CAIRN_FENCE"
	EnvLog      = "CAIRN_LOG_ID"

	EnvID          = "CAIRN_EVENT_ID"
	EnvCorrelation = "CAIRN_CORRELATION_ID"
)

// DeliveryFromEnv reconstructs a delivery from the environment variables that 'cairn work' sets.
func DeliveryFromEnv(env func(string) string) (*client.Delivery, error) {
	d := &client.Delivery{Group: env(EnvGroup), Log: env(EnvLog)}
	d.Event.ID, d.Event.CorrelationID = env(EnvID), env(EnvCorrelation) // these become the causation and correlation IDs of the result
	var errs [2]error
	d.Event.Position, errs[0] = strconv.ParseUint(env(EnvPosition), 10, 64)
	d.Fence, errs[1] = strconv.ParseUint(env(EnvFence), 10, 64)
	if d.Group == "" || errors.Join(errs[:]...) != nil {
		return nil, fmt.Errorf("%s, %s and %s must name an event: 'cairn work' sets them for its programs", EnvGroup, EnvPosition, EnvFence)
	}
	return d, nil
}
