package event

const (
	// TypeBackupMade, in StreamLog, records that a backup contains everything acknowledged before it. It requires
	// ClusterVersionBackupMade.
	TypeBackupMade = "backup-made"

	// ClusterVersionBackupMade adds the system event that records a completed backup.
	ClusterVersionBackupMade = 5
)

// BackupMade is the payload of a TypeBackupMade event. It is empty, because only the event's time matters.
type BackupMade struct{}
