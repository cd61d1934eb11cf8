// Package openapi generates the OpenAPI document from the route table and from Go types. It also declares the path
// parameters, and schemas that no handler uses.
//
// It parses source files, because the first paragraph of each comment becomes the description, without a leading
// "TypeName is". Additional rules come from an `api:"…"` struct tag, or from an api: directive after a type's comment:
//
//	min=1 max=256       bounds of a number, a string's length or a list's length
//	enum=hold|skip      allowed values; also pattern=, example=, default= and format=
//	StreamName          a named schema to use instead of the less specific Go type
//	inline              embed the schema instead of referring to it
//	required, optional  override what omitzero implies
//	?name               on an embedded struct, keeps that member optional
//	oneOf, anyOf        the struct's fields are the alternatives
//	open, open=true     omit additionalProperties, or set it to true
//	small               a number without a format
//	-, -next            omit the field, or the named field of an embedded struct
//
// The package is not linked into any binary: a test uses it to write httpapi/openapi.json. It panics on unsupported
// types.
//
// api:…
package openapi

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Types maps both plain and package-qualified type names to their declarations. If plain names collide, the last one
// read wins.
type Types map[string]declared

type declared struct {
	name  string // schema name in the OpenAPI document
	of    ast.Expr
	text  string
	rules rules
	form  bool // the type exists only to document the API
}

// Read parses the type declarations in the files that match the glob patterns.
func Read(patterns ...string) Types {
	all := Types{}
	for _, pattern := range patterns {
		files, _ := filepath.Glob(pattern)
		for _, name := range files {
			file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
			if err != nil {
				panic(err)
			}
			form := file.Name.Name == "apischema" || strings.HasPrefix(filepath.Base(name), "apischemas")
			for _, d := range file.Decls {
				if d, ok := d.(*ast.GenDecl); ok && d.Tok == token.TYPE {
					for _, s := range d.Specs {
						all.add(file.Name.Name, form, s.(*ast.TypeSpec), d.Doc)
					}
				}
			}
		}
	}
	return all
}

func (all Types) add(pkg string, form bool, s *ast.TypeSpec, doc *ast.CommentGroup) {
	d := declared{name: s.Name.Name, of: s.Type, text: text(doc), form: form}
	if form && all[d.name].form {
		panic("two forms have the name " + d.name)
	}
	if rest, ok := strings.CutPrefix(d.text, d.name+" is "); ok {
		d.text = strings.ToUpper(rest[:1]) + rest[1:]
	} else if strings.HasPrefix(d.text, d.name+" ") && !form {
		d.text = "" // the comment is ordinary godoc, not an API description
	}
	if doc != nil {
		for _, c := range doc.List {
			if line, ok := strings.CutPrefix(c.Text, "//api:"); ok {
				d.rules = append(d.rules, strings.Fields(line)...)
			}
		}
	}
	if name, ok := d.rules.value("name"); ok {
		d.name, d.rules = name, d.rules.without("name")
	}
	if t, ok := s.Type.(*ast.StructType); ok {
		for _, f := range t.Fields.List {
			if embedded, ok := f.Type.(*ast.Ident); ok && f.Names == nil {
				f.Type = &ast.SelectorExpr{X: ast.NewIdent(pkg), Sel: embedded}
			}
		}
	}
	all[s.Name.Name] = d
	all[d.name] = d
	all[pkg+"."+s.Name.Name] = d
}

// text is the first paragraph of a comment.
func text(c *ast.CommentGroup) string {
	first, _, _ := strings.Cut(c.Text(), "\n\n")
	return strings.Join(strings.Fields(first), " ")
}

// Schema returns the component schema of the named type.
func (all Types) Schema(name string) Object {
	d := all.find(name)
	return all.of(d.of, d.text, d.rules)
}

func (all Types) find(name string) declared {
	d, ok := all[name]
	if !ok {
		panic("there is no type " + name)
	}
	return d
}

// Of returns the schema for a Go type with rules, such as "[]string max=10", or for alternatives, such as
// "Deletion|DeletionPlan".
func (all Types) Of(form string) (o Object) {
	if one, others, ok := strings.Cut(form, "|"); ok && !strings.Contains(form, "=") {
		o.Add("anyOf", []any{all.Of(one), all.Of(others)})
		return o
	}
	parts := strings.Fields(form)
	t, err := parser.ParseExpr(parts[0])
	if err != nil {
		panic(err)
	}
	return all.of(t, "", parts[1:])
}

var reference = regexp.MustCompile(`"#/components/schemas/(\w+)"`)

// Used returns the sorted names of all schemas that the given values refer to, directly or indirectly.
func (all Types) Used(from ...any) (names []string) {
	for i := 0; i < len(from); i++ {
		b, err := json.Marshal(from[i])
		if err != nil {
			panic(err)
		}
		for _, found := range reference.FindAllStringSubmatch(string(b), -1) {
			if name := found[1]; !slices.Contains(names, name) {
				names, from = append(names, name), append(from, all.Schema(name))
			}
		}
	}
	slices.Sort(names)
	return names
}

var (
	count       = Object{{"type", "integer"}, {"format", "int64"}, {"minimum", 0}}
	moment      = Object{{"type", "string"}, {"format", "date-time"}}
	bytesSchema = Object{{"type", "string"}, {"format", "byte"}}

	// basic maps primitive Go types to their OpenAPI schemas.
	basic = map[string]Object{
		"string": {{"type", "string"}}, "bool": {{"type", "boolean"}}, "float64": {{"type", "number"}}, "any": {}, "jsontext.Value": {},
		"uint64": count, "uint32": count, "int": count, "int64": count[:2], "uint": count[:1], "time.Time": moment, "[]byte": bytesSchema,
	}
)

// of returns the schema for type t, with the description about and the rules r.
func (all Types) of(t ast.Expr, about string, r rules) (o Object) {
	if better := r.typeName(); better != "" {
		r = r.without(better)
		if _, ok := t.(*ast.ArrayType); ok {
			return all.of(&ast.ArrayType{Elt: ast.NewIdent(better)}, about, r)
		}
		return all.named(better, about, r)
	}
	switch t := t.(type) {
	case *ast.StarExpr:
		return all.of(t.X, about, r)
	case *ast.SelectorExpr:
		if b, ok := basic[t.X.(*ast.Ident).Name+"."+t.Sel.Name]; ok {
			return scalar(b, about, r)
		}
		return all.named(t.Sel.Name, about, r)
	case *ast.Ident:
		if b, ok := basic[t.Name]; ok {
			return scalar(b, about, r)
		}
		return all.named(t.Name, about, r)
	case *ast.ArrayType:
		if e, ok := t.Elt.(*ast.Ident); ok && e.Name == "byte" {
			return scalar(bytesSchema, about, r)
		}
		o.Add("type", "array")
		o.Add("description", about)
		o.limits("Items", r)
		if r.has("unique") {
			o.Add("uniqueItems", true)
		}
		o.Add("items", all.of(t.Elt, "", r.only("inline")))
		return o
	case *ast.MapType:
		o.Add("type", "object")
		o.Add("description", about)
		if inner := all.of(t.Value, "", nil); len(inner) > 0 {
			o.Add("additionalProperties", inner)
		} else {
			o.Add("additionalProperties", true) // some client generators treat {} differently from true
		}
		return o
	case *ast.StructType:
		return all.object(t, about, r)
	}
	panic(fmt.Sprintf("%T can't be described", t))
}

// named returns the schema for a use of a named type. It is a plain $ref unless the type is inlined or the use has a
// description.
func (all Types) named(name, about string, r rules) (o Object) {
	d := all.find(name)
	switch {
	case d.rules.has("inline"), r.has("inline"):
		if about == "" {
			about = d.text
		}
		return all.of(d.of, about, slices.Concat(d.rules, r))
	case about == "":
		o.Add("$ref", "#/components/schemas/"+d.name)
	default: // wrap the $ref in allOf, because generators ignore its sibling fields
		o.Add("description", about)
		o.Add("allOf", []any{all.named(name, "", nil)})
	}
	return o
}

func (all Types) object(t *ast.StructType, about string, r rules) (o Object) {
	for _, several := range []string{"oneOf", "anyOf"} {
		if r.has(several) {
			var forms []any
			for _, f := range t.Fields.List {
				forms = append(forms, all.of(f.Type, text(f.Doc), rulesOf(f)))
			}
			o.Add("description", about)
			o.Add(several, forms)
			return o
		}
	}
	members, required := all.members(t)
	o.Add("type", "object")
	o.Add("description", about)
	o.Add("properties", members)
	o.Add("required", required)
	if open, ok := r.value("open"); !ok || open == "true" {
		o.Add("additionalProperties", ok)
	}
	return o
}

// members returns the properties of a struct, including those of embedded structs, and the names of the required ones.
func (all Types) members(t *ast.StructType) (members Object, required []string) {
	for _, f := range t.Fields.List {
		name, options, _ := strings.Cut(tag(f).Get("json"), ",")
		r := rulesOf(f)
		if name == "-" || r.has("-") {
			continue
		}
		if f.Names == nil {
			inner, always := all.members(all.find(types.ExprString(f.Type)).of.(*ast.StructType))
			for _, m := range inner {
				if r.has("-" + m.Name) {
					continue
				}
				members = append(members, m)
				if r.requires(slices.Contains(always, m.Name)) && !r.has("?"+m.Name) {
					required = append(required, m.Name)
				}
			}
			continue
		}
		about := text(f.Doc)
		if about == "" {
			about = text(f.Comment)
		}
		members = append(members, Member{name, all.of(f.Type, about, r.without("required").without("optional"))})
		if r.requires(!strings.Contains(options, "omit")) {
			required = append(required, name)
		}
	}
	return members, required
}

func scalar(kind Object, about string, r rules) (o Object) {
	if r.has("small") {
		kind = kind[:1]
	} else if len(kind) == len(count) && r.has("min") {
		kind = kind[:2]
	}
	o = slices.Clone(kind)
	o.Add("description", about)
	isText := len(kind) > 0 && kind[0].Value == "string"
	if isText {
		o.limits("Length", r)
	} else {
		o.limits("imum", r)
	}
	given := func(v string) any {
		if isText {
			return v
		}
		return jsontext.Value(v)
	}
	if list, ok := r.value("enum"); ok {
		var all []any
		for one := range strings.SplitSeq(list, "|") {
			all = append(all, given(one))
		}
		o.Add("enum", all)
	}
	for _, name := range []string{"pattern", "example", "default", "format"} {
		if v, ok := r.value(name); ok {
			o.Add(name, given(v))
		}
	}
	return o
}

// limits adds minLength and maxLength, minItems and maxItems, or minimum and maximum.
func (o *Object) limits(of string, r rules) {
	for _, bound := range []string{"min", "max"} {
		if v, ok := r.value(bound); ok {
			o.Add(bound+of, jsontext.Value(v))
		}
	}
}

// rules are the schema annotations from an api tag or directive, each written as name or name=value.
type rules []string

func tag(f *ast.Field) reflect.StructTag {
	if f.Tag == nil {
		return ""
	}
	s, _ := strconv.Unquote(f.Tag.Value)
	return reflect.StructTag(s)
}

func rulesOf(f *ast.Field) rules { return strings.Fields(tag(f).Get("api")) }

// value returns the value of the named rule. If the rule is repeated, the last one wins.
func (r rules) value(name string) (value string, ok bool) {
	for _, rule := range r {
		if of, v, _ := strings.Cut(rule, "="); of == name {
			value, ok = v, true
		}
	}
	return value, ok
}

func (r rules) has(name string) bool {
	_, ok := r.value(name)
	return ok
}

func (r rules) only(name string) rules {
	return slices.DeleteFunc(slices.Clone(r), func(rule string) bool { of, _, _ := strings.Cut(rule, "="); return of != name })
}

func (r rules) without(name string) rules {
	return slices.DeleteFunc(slices.Clone(r), func(rule string) bool { of, _, _ := strings.Cut(rule, "="); return of == name })
}

func (r rules) requires(otherwise bool) bool {
	return r.has("required") || otherwise && !r.has("optional")
}

// typeName returns the capitalized rule, which names a replacement type, or "" if there is none.
func (r rules) typeName() string {
	i := slices.IndexFunc(r, func(rule string) bool { return unicode.IsUpper(rune(rule[0])) })
	if i < 0 {
		return ""
	}
	return r[i]
}
