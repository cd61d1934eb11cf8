package projection

import "bytes"

// historyReader returns the path of an expression that reads event.history, or "".
func (d *Definition) historyReader() string {
	if !bytes.Contains(d.Canonical(), []byte("history")) {
		return ""
	}
	p, err := Compile(d, Engine)
	if err != nil {
		return "" // the definition is rejected for that error
	}
	programs := []*program{p.code().key}
	for _, r := range p.code().numbered {
		programs = append(programs, r.when, r.ends, r.parts)
		for _, g := range r.guards {
			programs = append(programs, g.holds)
		}
	}
	for _, one := range programs {
		if one != nil && one.ReadsHistory() {
			return one.path
		}
	}
	return ""
}
