package lab

import "testing"

func TestCountRetransmitting(t *testing.T) {
	const header = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n"
	for name, tt := range map[string]struct {
		socket string
		want   int
	}{
		"idle":                  {"01 00000000:00000000 00:00000000 00000000", 0},
		"first transmission":    {"01 000001A0:00000000 01:00000014 00000000", 0},
		"lost SYN":              {"02 00000001:00000000 01:00000190 00000003", 0},
		"lost data":             {"01 000001A0:00000000 01:00000514 0000000A", 1},
		"closed with lost data": {"04 000001A1:00000000 01:00000514 00000006", 1},
	} {
		table := header + "   0: 0200070A:9C40 0100070A:1B9F " + tt.socket + "     0        0 235 1\n"
		if got := countRetransmitting(table); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}
