package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"cairn/cluster"
	"cairn/cluster/wire"
	"cairn/server/node"
	"cairn/snapshot/datadir"
)

// start loads the files that c refers to, opens the client listener and starts a node.
func start(ctx context.Context, c *Config, logger *slog.Logger, fatal func(error)) (*node.Node, error) {
	var secret []byte
	var readSecret func() ([]byte, error)
	if c.SecretFile != "" {
		readSecret = func() ([]byte, error) { return wire.ReadSecret(c.SecretFile) }
		var err error
		if secret, err = readSecret(); err != nil {
			return nil, &fileError{fmt.Errorf("%s: %w", c.from("secret-file"), err)}
		}
	}
	var witnesses []byte
	if c.WitnessFile != "" {
		var err error
		if witnesses, err = os.ReadFile(c.WitnessFile); err != nil {
			return nil, &fileError{fmt.Errorf("%s: %w", c.from("witness-file"), err)}
		}
	}
	secure, err := secureHTTP(c, logger)
	if err != nil {
		return nil, err
	}
	// Listen before opening the data directory, so that a port conflict is reported before a lengthy recovery.
	listener, err := listen(c)
	if err != nil {
		return nil, err
	}
	o := c.Options
	o.DiskReserve = max(0, o.DiskReserve)
	o.Witnesses = string(witnesses)
	o.Listener = listener
	o.API.TLS = secure
	o.ClientCA = filepath.Join(filepath.Dir(c.TLSCert), "ca.crt") // where the chart, cert-manager and 'cairn cluster prepare' put it
	o.Logger = logger
	o.OnFatal = fatal
	o.Cluster.HTTP = c.HTTPURL()
	o.Cluster.Secret = secret
	o.Cluster.ReadSecret = readSecret
	n, err := node.Start(ctx, o)
	if rejoin, ok := errors.AsType[*node.RejoinError](err); ok {
		logger.Warn("moving corrupt data aside at startup", "cause", err)
		c.output.flush()
		return nil, &cluster.StartError{Reason: err.Error(), Remedy: refetch(c.Dir, rejoin.Node, c.Cluster.Expect, datadir.RejoinSuffixes()...).Error()}
	}
	if errors.As(err, new(*node.RestartError)) && ctx.Err() == nil {
		c.output.flush()
		return nil, errors.Join(err, restart(nil))
	}
	if err == nil && secret == nil {
		logger.Info("no -secret-file: any program on this machine can join the cluster and read its traffic")
	}
	return n, err
}
