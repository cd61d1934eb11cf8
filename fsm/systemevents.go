package fsm

import (
	"errors"
	"fmt"

	"cairn/event"
	"cairn/fsm/removed"
	eventlog "cairn/log"
)

// systemType describes how the machine handles one type of system event (an event in a '$' stream). To add a type, add
// a row to systemTypes and define its payload in package event.
type systemType struct {
	sender sender
	grows  bool   // if true, the event may not use the space reserved on a full disk
	since  uint32 // cluster version that introduced the type; 0 if it has always existed
	tooOld tooOld // how a cluster below that version rejects the event

	// decide accepts or rejects a command with such an event. It is nil for types that are never proposed.
	decide func(d *decider, c *event.Command, now int64) (event.Outcome, error)
	// apply applies an accepted event to the in-memory state, in both Apply and Fold. It is nil if there is nothing to
	// update.
	apply func(s *state, e *event.Event) error
}

// sender specifies which party may propose a system event.
type sender uint8

const (
	leader sender = iota // only the leader, on its own initiative
	node                 // any node; followers forward the event to the leader
	caller               // any node on behalf of a client, which needs a token if authentication is required
)

// tooOld specifies how to reject an event that needs a newer cluster version.
type tooOld struct {
	what   string // prefix of the rejection message
	notNow bool   // clients should retry, because a new cluster reaches the version shortly after it starts
}

var (
	tooOldForProjections = tooOld{"projections and schemas need", true}
	tooOldForReleases    = tooOld{"releases need", false}
	tooOldForTokens      = tooOld{"tokens need", true}
	tooOldForWork        = tooOld{"groups and timers need", true}
	tooOldToErase        = tooOld{"erasing payloads needs", false}
	tooOldToDelete       = tooOld{"deleting streams needs", false}
	tooOldToSignIn       = tooOld{"providers need", false}
)

// systemTypes lists all system event types, keyed by stream and type. The streams of all consumer groups share the
// entries for event.StreamGroupPrefix.
//
// The columns are sender, grows, since, tooOld, decide and apply.
var systemTypes = map[[2]string]systemType{
	{event.StreamLog, event.TypeLogCreated}:     {leader, false, 0, tooOld{}, (*decider).decideBirth, (*state).create},
	{event.StreamLog, event.TypeLogRestored}:    {leader, false, 0, tooOld{}, nil, (*state).restore},
	{event.StreamLog, event.TypeClusterVersion}: {leader, false, 0, tooOld{}, (*decider).decideVersion, (*state).setVersion},
	{event.StreamLog, event.TypeBackupMade}:     {caller, false, event.ClusterVersionBackupMade, tooOld{what: "recording backups needs"}, (*decider).decideBackup, nil},
	{event.StreamLog, event.TypeWorkResumed}:    {caller, false, event.ClusterVersionGroups, tooOldForWork, (*decider).decideGroups, (*state).withGroups},

	// A call that frees disk space may need this record, so it must not fail on a full disk.
	{event.StreamCalls, event.TypeCallConcluded}: {caller, false, event.ClusterVersionCalls, tooOld{what: "recording calls needs"}, (*decider).decideConclusion, nil},

	{event.StreamMembers, event.TypeMemberRemoved}: {leader, false, 0, tooOld{}, (*decider).decideRemoval, (*state).remove},
	{event.StreamMembers, event.TypeClusterSize}:   {leader, false, event.ClusterVersionSize, tooOld{what: "setting the size of a cluster needs"}, (*decider).decideSize, (*state).setSize},

	{event.StreamProjections, event.TypeProjectionDefined}: {caller, true, event.ClusterVersionProjections, tooOldForProjections, (*decider).decideCatalog, (*state).withCatalog},
	{event.StreamProjections, event.TypeProjectionLive}:    {node, false, event.ClusterVersionProjections, tooOldForProjections, (*decider).decideCatalog, (*state).withCatalog},
	{event.StreamProjections, event.TypeProjectionDeleted}: {caller, false, event.ClusterVersionProjections, tooOldForProjections, (*decider).decideCatalog, (*state).withCatalog},
	{event.StreamTypes, event.TypeSchemaRegistered}:        {caller, true, event.ClusterVersionProjections, tooOldForProjections, (*decider).decideCatalog, (*state).withCatalog},
	{event.StreamTypes, event.TypeSchemaLive}:              {node, false, event.ClusterVersionProjections, tooOldForProjections, (*decider).decideCatalog, (*state).withCatalog},

	{event.StreamTypes, event.TypeReleaseStaged}:    {caller, true, event.ClusterVersionReleases, tooOldForReleases, (*decider).decideCatalog, (*state).withCatalog},
	{event.StreamTypes, event.TypeSchemaStaged}:     {leader, true, event.ClusterVersionReleases, tooOldForReleases, nil, (*state).withCatalog},
	{event.StreamTypes, event.TypeReleaseLive}:      {node, false, event.ClusterVersionReleases, tooOldForReleases, (*decider).decideCatalog, (*state).withCatalog},
	{event.StreamTypes, event.TypeReleaseAbandoned}: {node, false, event.ClusterVersionReleases, tooOldForReleases, (*decider).decideCatalog, (*state).withCatalog},

	{event.StreamAccess, event.TypeAuthRequired}: {node, false, event.ClusterVersionAccess, tooOldForTokens, (*decider).decideAccess, (*state).withAccess},
	{event.StreamAccess, event.TypeTokenCreated}: {caller, false, event.ClusterVersionAccess, tooOldForTokens, (*decider).decideAccess, (*state).withAccess},
	{event.StreamAccess, event.TypeTokenRevoked}: {caller, false, event.ClusterVersionAccess, tooOldForTokens, (*decider).decideAccess, (*state).withAccess},
	{event.StreamAccess, event.TypeTokenLimited}: {caller, false, event.ClusterVersionTeams, tooOld{what: "limits of tokens need"}, (*decider).decideAccess, (*state).withAccess},

	{event.StreamAccess, event.TypeProviderSet}:     {caller, false, event.ClusterVersionSignIn, tooOldToSignIn, (*decider).decideAccess, (*state).withAccess},
	{event.StreamAccess, event.TypeProviderRead}:    {node, false, event.ClusterVersionSignIn, tooOldToSignIn, (*decider).decideAccess, (*state).withAccess},
	{event.StreamAccess, event.TypeProviderRemoved}: {caller, false, event.ClusterVersionSignIn, tooOldToSignIn, (*decider).decideAccess, (*state).withAccess},
	{event.StreamAccess, event.TypeUserAdded}:       {node, false, event.ClusterVersionSignIn, tooOldToSignIn, (*decider).decideAccess, (*state).withAccess},
	{event.StreamAccess, event.TypeRolesGranted}:    {node, false, event.ClusterVersionSignIn, tooOldToSignIn, (*decider).decideAccess, (*state).withAccess},

	{event.StreamErasures, event.TypePayloadsErased}:   {node, false, event.ClusterVersionErasure, tooOldToErase, (*decider).decideErasure, (*state).withErasure},
	{event.StreamErasures, event.TypeErasuresReleased}: {leader, false, event.ClusterVersionErasure, tooOldToErase, (*decider).decideErasure, (*state).withErasure},

	{event.StreamDeletions, event.TypeStreamsDeleted}:    {node, false, event.ClusterVersionDeletions, tooOldToDelete, (*decider).decideDeletion, (*state).withDeletion},
	{event.StreamDeletions, event.TypeDeletionsReleased}: {leader, false, event.ClusterVersionDeletions, tooOldToDelete, (*decider).decideDeletionPermit, nil}, // applied by applyFrom, because it reads the log
	{event.StreamDeletions, event.TypeExpirySet}:         {caller, false, event.ClusterVersionDeletions, tooOldToDelete, (*decider).decideExpiry, (*state).withExpiry},
	{event.StreamDeletions, event.TypeExpiryEnded}:       {caller, false, event.ClusterVersionDeletions, tooOldToDelete, (*decider).decideExpiry, (*state).withExpiry},
	{event.StreamDeletions, event.TypeExpiryPassed}:      {node, false, event.ClusterVersionDeletions, tooOldToDelete, (*decider).decideExpiry, (*state).withExpiry},
	{event.StreamDeletions, event.TypeExpiryClock}:       {node, false, event.ClusterVersionDeletions, tooOldToDelete, (*decider).decideExpiry, (*state).withExpiry},
	{event.StreamExtracts, event.TypeEventsExtracted}:    {leader, false, event.ClusterVersionDeletions, tooOldToDelete, (*decider).decideExtracts, nil}, // stored in the index: see fold.ExtractPairs

	{event.StreamGroups, event.TypeGroupDefined}: {caller, true, event.ClusterVersionGroups, tooOldForWork, (*decider).decideGroups, (*state).withGroups},
	{event.StreamGroups, event.TypeGroupPaused}:  {caller, true, event.ClusterVersionGroups, tooOldForWork, (*decider).decideGroups, (*state).withGroups},
	{event.StreamGroups, event.TypeGroupMoved}:   {caller, true, event.ClusterVersionGroups, tooOldForWork, (*decider).decideGroups, (*state).withGroups},
	{event.StreamGroups, event.TypeGroupDeleted}: {caller, true, event.ClusterVersionGroups, tooOldForWork, (*decider).decideGroups, (*state).withGroups},
	{event.StreamGroups, event.TypeTimersUsed}:   {node, true, event.ClusterVersionGroups, tooOldForWork, (*decider).decideGroups, (*state).withGroups},

	// These types have no apply function, because workOf stores leases and timers in the index.
	{event.StreamGroupPrefix, event.TypeLeased}:  {node, true, event.ClusterVersionGroups, tooOldForWork, (*decider).decideWork, nil},
	{event.StreamGroupPrefix, event.TypeSettled}: {node, true, event.ClusterVersionGroups, tooOldForWork, (*decider).decideWork, nil},
	{event.StreamGroupPrefix, event.TypeFailed}:  {node, true, event.ClusterVersionGroups, tooOldForWork, (*decider).decideWork, nil},
	{event.StreamTimers, event.TypeTimerSet}:     {node, true, event.ClusterVersionGroups, tooOldForWork, (*decider).decideTimer, nil},
	{event.StreamTimers, event.TypeTimerAppend}:  {node, true, event.ClusterVersionGroups, tooOldForWork, (*decider).decideTimer, nil},
	{event.StreamTimers, event.TypeTimerEnded}:   {node, true, event.ClusterVersionGroups, tooOldForWork, (*decider).decideTimer, nil},
	{event.StreamTimers, event.TypeFailed}:       {node, true, event.ClusterVersionGroups, tooOldForWork, (*decider).decideTimer, nil},

	{event.StreamTimers, event.TypeTimersOutlined}: {node, false, event.ClusterVersionEndedTimers, tooOldToDelete, nil, nil}, // only follows a deletion
}

// systemTypeOf returns the systemTypes entry for e, or an error if its type is unknown.
func systemTypeOf(e *event.Event) (systemType, error) {
	stream := e.Stream
	if event.IsGroup(stream) {
		stream = event.StreamGroupPrefix
	}
	typ, ok := systemTypes[[2]string{stream, e.Type}]
	if !ok {
		return typ, unknownEvent(e)
	}
	return typ, nil
}

func unknownEvent(e *event.Event) error {
	return fmt.Errorf("unknown system event of stream %s and type %q: start a newer cairn-node: %w", e.Stream, e.Type, event.ErrMalformed)
}

// Own reports whether followers may forward the system event e to the leader, and whether e may use the space reserved
// on a full disk.
func (*Machine) Own(e *event.Event) (forwarded, reserve bool) {
	typ, err := systemTypeOf(e)
	if err != nil {
		return false, false
	}
	return typ.sender != leader, !typ.grows
}

// early returns the rejection for an event that the given cluster version does not support yet.
func (o *systemType) early(version uint32) event.Outcome {
	reason := versionNeeded(o.tooOld.what, o.since, version)
	if o.tooOld.notNow {
		return notNow(reason)
	}
	return refused(reason)
}

func versionNeeded(what string, since, version uint32) string {
	return fmt.Sprintf("%s cluster version %d, and this cluster has version %d: see 'cairn cluster upgrade'", what, since, version)
}

// TooOldToErase returns the reason why a cluster with an older version can't erase payloads.
func TooOldToErase(version uint32) string {
	return versionNeeded(tooOldToErase.what, event.ClusterVersionErasure, version)
}

// TooOldToDelete returns the reason why a cluster with an older version can't delete streams.
func TooOldToDelete(version uint32) string {
	return versionNeeded(tooOldToDelete.what, event.ClusterVersionDeletions, version)
}

// decideSystem validates an append to a system stream and applies its event to the state. An event that changes nothing
// is reported as a duplicate, because successive leaders may propose the same event.
func (d *decider) decideSystem(c *event.Command, now int64) (event.Outcome, error) {
	events := c.Append.Events
	if len(events) == 0 || len(events) > 1 && !event.IsWork(events[0].Stream) && !hasOutlines(events) {
		return event.Outcome{}, fmt.Errorf("a system command of %d events: %w", len(events), event.ErrMalformed)
	}
	typ, err := systemTypeOf(&events[0])
	switch {
	case d.state.logID == "" && events[0].Type != event.TypeLogCreated:
		return notNow(notBorn), nil
	case err != nil:
		return event.Outcome{}, err
	case typ.decide == nil:
		return event.Outcome{}, unknownEvent(&events[0])
	}
	if d.state.version < typ.since {
		return typ.early(d.state.version), nil
	}
	return typ.decide(d, c, now)
}

// apply applies an accepted system event to the in-memory state and ignores all other events. Apply and Fold share its
// handlers, so they reach the same state.
func (s *state) apply(e *event.Event) error {
	if !event.IsSystem(e.Stream) || event.IsWork(e.Stream) {
		return nil
	}
	typ, err := systemTypeOf(e)
	if err != nil || typ.apply == nil {
		return err
	}
	return typ.apply(s, e)
}

// applyFrom is like apply, but also handles wipe permits for deletions. Those refer to deletion events by position, so it
// must read them from log.
func (s *state) applyFrom(log *eventlog.Log, e *event.Event) error {
	if removed.IsDeletionPermit(e) {
		return s.applyDeletionPermit(log, e)
	}
	return s.apply(e)
}

func (s *state) applyDeletionPermit(log *eventlog.Log, e *event.Event) error {
	next, err := s.Deletions.WithPermit(log, e)
	if err == nil {
		s.Deletions = next
	}
	return err
}

func (s *state) withCatalog(e *event.Event) error {
	next, err := s.catalog.With(e)
	if err != nil {
		return err
	}
	s.catalog = next
	return nil
}

func (s *state) withAccess(e *event.Event) error { return s.access.Apply(e) }

func (s *state) withErasure(e *event.Event) error {
	catalog, err := s.catalog.With(e)
	if err != nil {
		return err
	}
	erasures, err := s.Erasures.With(e)
	if err != nil {
		return err
	}
	s.catalog, s.Erasures = catalog, erasures
	s.access.Forget(erasures.PositionsBetween(e.Position-1, e.Position))
	return nil
}

func (s *state) withDeletion(e *event.Event) error {
	next, err := s.Deletions.With(e)
	if err != nil {
		return err
	}
	s.setDeletions(next)
	return nil
}

func (s *state) setDeletions(next *removed.Deletions) {
	s.Deletions = next
	s.catalog = s.catalog.WithDeleted(next.Events(), next.NewestPosition())
}

// withExpiry is used only by replays, whose state is not published yet. Apply uses decideExpiry.
func (s *state) withExpiry(e *event.Event) error {
	next, err := s.expiry.Replay(e)
	if err != nil {
		return err
	}
	s.expiry = next
	return nil
}

// restore applies the event that marks a restore: the log keeps its earlier events and continues under a new ID.
func (s *state) restore(e *event.Event) error {
	body, err := bodyOf[event.LogRestored](e)
	if err != nil {
		return err
	}
	s.logID = body.LogID
	return errors.Join(s.withGroups(e), s.access.Apply(e), supports(s.version))
}
