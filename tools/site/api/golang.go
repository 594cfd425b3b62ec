// This program prints the Go library's API and examples as JSON (see tools/site/README.md).
package main

import (
	"encoding/json"
	"go/ast"
	"go/doc"
	"go/format"
	"go/parser"
	"go/token"
	"log"
	"os"
	"path/filepath"
	"strings"
)

type item struct {
	Name       string   `json:"name"`
	Doc        string   `json:"doc"`
	Type       string   `json:"type,omitempty"`
	Signatures []string `json:"signatures,omitempty"`
	Examples   []string `json:"examples,omitempty"`
	Fields     []item   `json:"fields,omitempty"`
	Methods    []item   `json:"methods,omitempty"`
}

var positions = token.NewFileSet()

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func sourceOf(node any) string {
	var text strings.Builder
	check(format.Node(&text, positions, node))
	return text.String()
}

// bodiesOf returns the body of each example function, with its comments.
func bodiesOf(examples []*doc.Example) (bodies []string) {
	for _, example := range examples {
		start, end := positions.Position(example.Code.Pos()), positions.Position(example.Code.End())
		source, err := os.ReadFile(start.Filename)
		check(err)
		body := string(source[start.Offset+1 : end.Offset-1])
		bodies = append(bodies, strings.TrimSpace(strings.ReplaceAll(body, "\n\t", "\n")))
	}
	return bodies
}

func describeFunctions(functions []*doc.Func) (items []item) {
	for _, function := range functions {
		items = append(items, item{
			Name:       function.Name,
			Doc:        function.Doc,
			Signatures: []string{sourceOf(function.Decl)},
			Examples:   bodiesOf(function.Examples),
		})
	}
	return items
}

func describeFields(fields []*ast.Field) (items []item) {
	for _, field := range fields {
		fieldType, comment := sourceOf(field.Type), field.Doc.Text()+field.Comment.Text()
		if len(field.Names) == 0 {
			items = append(items, item{Name: fieldType, Type: fieldType, Doc: "Embedded. " + comment})
		}
		for _, name := range field.Names {
			items = append(items, item{Name: name.Name, Type: fieldType, Doc: comment})
		}
	}
	return items
}

func describeType(declared *doc.Type) item {
	result := item{
		Name:       declared.Name,
		Doc:        declared.Doc,
		Signatures: []string{sourceOf(declared.Decl)},
		Examples:   bodiesOf(declared.Examples),
		Methods:    describeFunctions(declared.Methods),
	}
	if structure, ok := declared.Decl.Specs[0].(*ast.TypeSpec).Type.(*ast.StructType); ok {
		result.Signatures = []string{"type " + declared.Name + " struct"}
		result.Fields = describeFields(structure.Fields.List)
	}
	for _, value := range append(declared.Consts, declared.Vars...) {
		result.Signatures = append(result.Signatures, sourceOf(value.Decl))
	}
	return result
}

func main() {
	paths, err := filepath.Glob("examples/clients/go/*.go")
	check(err)
	var files []*ast.File
	for _, path := range paths {
		file, err := parser.ParseFile(positions, path, nil, parser.ParseComments)
		check(err)
		files = append(files, file)
	}
	library, err := doc.NewFromFiles(positions, files, "sidelog")
	check(err)

	functions := describeFunctions(library.Funcs)
	var types []item
	for _, declared := range library.Types {
		functions = append(functions, describeFunctions(declared.Funcs)...)
		types = append(types, describeType(declared))
	}
	for _, value := range append(library.Consts, library.Vars...) {
		types = append(types, item{Name: value.Names[0], Doc: value.Doc, Signatures: []string{sourceOf(value.Decl)}})
	}
	check(json.NewEncoder(os.Stdout).Encode(map[string][]item{"functions": functions, "types": types}))
}
