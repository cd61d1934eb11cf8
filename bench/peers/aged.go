package main

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"cairn/bench/local"
	"cairn/bench/measure"
	"cairn/bench/shop"
)

// agedStore is a store that is filled before it is measured.
type agedStore struct {
	name    string
	bin     string   // folder with its programs, and with the caller that has its client
	clients string   // folder with its clients for other languages
	flags   []string // additional flags of its nodes
	// start starts the servers, and returns when they have the aged streams.
	start func(ctx context.Context, s *settings, c *agedCluster) error
}

// agedCluster is an aged store while it runs.
type agedCluster struct {
	*agedStore
	nodes []*local.Node
	tls   *certificate
	// distant maps each address of a server to the one by which other zones reach it.
	distant map[string]string

	// Its start sets these.
	server     agedServer
	orders     orders // only its store; the rest is set before the first job that needs it
	version    string
	eventBytes int64 // that the events take on a disk

	diskBytes int64         // of the data directory of one server, when it was filled
	nextCart  int           // the first stream that nobody has used
	primed    map[bool]bool // by job.elsewhere, whether the node has served every aged stream once
}

// agedServer is what differs between the stores once they run.
type agedServer interface {
	// direct tells an order where the store is. It returns the servers, the leader first.
	direct(ctx context.Context, j *job, o *order) ([]*local.Node, error)
	// can reports whether the store has something that does the job.
	can(j *job) bool
	// ready returns when restarted servers accept requests.
	ready(ctx context.Context) error
	// stop returns when the servers have ended.
	stop()
}

// folder is the name of the store in files.
func (a *agedStore) folder() string { return strings.ReplaceAll(strings.ToLower(a.name), " ", "-") }

// measureAged fills all stores, and then has them take turns at each job. The speed of a machine changes within minutes, so figures
// that are compared must be taken within seconds.
func (s *settings) measureAged(ctx context.Context, stdout, stderr io.Writer) error {
	r := &agedReport{settings: s, begun: time.Now(), figures: map[cell]*agedFigure{}}
	tls, err := newCertificate(s.data)
	if err != nil {
		return err
	}
	var all []*local.Node
	for i := range s.aged {
		c := &agedCluster{agedStore: &s.aged[i], tls: tls, nextCart: s.streams, primed: map[bool]bool{}}
		if c.nodes, err = s.newNodes(c.folder()); err != nil {
			return err
		}
		if err := s.separate(ctx, c); err != nil {
			return err
		}
		defer c.stop()
		r.clusters, all = append(r.clusters, c), append(all, c.nodes...)
	}
	fmt.Fprintf(stderr, "starting the stores with %s events\n", measure.Count(s.agedStreams()*cartEvents))
	if err := s.startAll(ctx, r.clusters); err != nil {
		return err
	}
	for _, j := range s.jobs {
		for _, l := range s.languages {
			if !l.can(&j) {
				continue
			}
			fmt.Fprintf(stderr, "%s: %s, in %s\n", r.elapsed(), j.name, l.name)
			if err := s.takeTurns(ctx, r, all, &j, &l); err != nil {
				return err
			}
		}
	}
	_, err = io.WriteString(stdout, r.String())
	return err
}

// startAll fills the stores at the same time, because each also waits, for example between the blocks that it packs.
func (s *settings) startAll(ctx context.Context, clusters []*agedCluster) error {
	starting, ctx := errgroup.WithContext(ctx)
	for _, c := range clusters {
		starting.Go(func() error {
			err := c.start(ctx, s, c)
			if err == nil {
				c.diskBytes, err = diskOf(c.nodes[0].Dir)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			return nil
		})
	}
	return starting.Wait()
}

// restartCold shuts the servers down, evicts their files from the page cache and starts them again.
func (c *agedCluster) restartCold(ctx context.Context) error {
	local.End(syscall.SIGINT, c.nodes...)
	clear(c.primed)
	for _, n := range c.nodes {
		err := filepath.WalkDir(n.Dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			return local.Evict(path)
		})
		if err != nil {
			return err
		}
	}
	for _, n := range c.nodes {
		if err := n.StartAgain(); err != nil {
			return err
		}
	}
	return c.server.ready(ctx)
}

// stop ends whatever start has started.
func (c *agedCluster) stop() {
	if c.server != nil {
		c.server.stop()
	}
}

// takeTurns measures one job with all stores. Every second round has them in the opposite order.
func (s *settings) takeTurns(ctx context.Context, r *agedReport, all []*local.Node, j *job, l *language) error {
	clusters := slices.DeleteFunc(slices.Clone(r.clusters), func(c *agedCluster) bool {
		return !c.server.can(j) || c.name == etcdName && l.name != "go"
	})
	for _, c := range clusters {
		if j.usesOrders() && c.orders.rows == nil {
			if err := c.orders.fill(ctx, shop.Orders(s.streams)); err != nil {
				return fmt.Errorf("%s, filling it with orders: %w", c.name, err)
			}
		}
	}
	for range s.repeat {
		for _, c := range clusters {
			err := awaitRest(ctx, all)
			if err == nil {
				err = s.turn(ctx, c, j, l, r.of(j, l, c))
			}
			if err != nil {
				return fmt.Errorf("%s, %s in %s: %w", c.name, j.name, l.name, err)
			}
		}
		slices.Reverse(clusters)
	}
	return nil
}
