package dispatch

// Exported for the tests, which are in an external package because memnode imports this one.
const (
	SearchWindow = searchWindow
	MaxBusy      = maxBusy
	SkipEvents   = skipEvents
)
