package expr

// maxConstantWork is how many steps may be spent on evaluating calls while an expression is compiled.
const maxConstantWork = maxWork >> 4

// constantCall evaluates a call whose arguments are all literals, so that this happens only once. A
// call that always fails is refused when the expression is compiled, not when the first event
// arrives. If only the last argument is a literal, it is checked.
func (c *compiler) constantCall(call *calling) (compiled, error) {
	out := compiled{kinds: call.fn.out, run: call.run}
	last := len(call.parts) - 1
	for i, part := range call.parts {
		if part.literal {
			continue
		}
		endsWithLiteral := i < last && call.parts[last].literal
		checksLast := call.fn.literal != nil && last == len(call.fn.in)-1
		if endsWithLiteral && checksLast {
			v, err := call.parts[last].run(nil)
			if err == nil {
				err = call.fn.literal(v)
			}
			if err != nil {
				return compiled{}, call.at.fail("%s(): %v", call.name, err)
			}
		}
		return out, nil
	}

	f := &frame{program: &Program{engine: c.engine, arithmetic: c.arithmetic}, work: maxConstantWork - c.constantWork}
	v, err := call.run(f)
	c.constantWork = maxConstantWork - max(f.work, 0)
	switch {
	case f.work < 0: // too expensive to evaluate at compile time
		return out, nil
	case err != nil:
		return compiled{}, err
	case v.text() == "" && v.node == nil: // fold only scalars, so that the program does not retain large strings or lists
		known := constant(v)
		known.kinds = out.kinds // keep the declared result type, so that dyn(1) stays comparable with any value
		return known, nil
	}
	return out, nil
}
