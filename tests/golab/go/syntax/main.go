// This program tells golab what a solution's files declare and use. It reads a JSON object with the
// source of each file by its path, and writes one with a File for each path.
//
// It is compiled without a module, so it can use only the language of Go 1.21.
package main

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"log"
	"os"
	"path"
	"strconv"
	"strings"
)

// File, Method and Type have twins in src/syntax.rs, which explain their fields.
type File struct {
	Package    string   `json:"package"`
	PackageEnd int      `json:"package_end"`
	Loops      []int    `json:"loops,omitempty"`
	Error      string   `json:"error,omitempty"`
	Imports    []string `json:"imports,omitempty"`
	Names      []string `json:"names,omitempty"`
	Strings    []string `json:"strings,omitempty"`
	Calls      []string `json:"calls,omitempty"`
	Methods    []Method `json:"methods,omitempty"`
	Registered []Type   `json:"registered,omitempty"`
}

type Method struct {
	Receiver string `json:"receiver"`
	Name     string `json:"name"`
	NameAt   int    `json:"name_at"`
	BodyAt   int    `json:"body_at"`
	IsEmpty  bool   `json:"is_empty"`
}

type Type struct {
	Codec     string `json:"codec"`
	Name      string `json:"name"`
	IsPointer bool   `json:"is_pointer"`
}

var positions = token.NewFileSet()

func offset(at token.Pos) int { return positions.Position(at).Offset }

func main() {
	var sources map[string]string
	if err := json.NewDecoder(os.Stdin).Decode(&sources); err != nil {
		log.Fatal(err)
	}
	trees, files := map[string]*ast.File{}, map[string]*File{}
	// The types that each folder declares outside its functions.
	globals := map[string]map[string]bool{}
	for name, source := range sources {
		// With AllErrors, the parser returns all that it has understood.
		mode := parser.AllErrors | parser.SkipObjectResolution
		tree, err := parser.ParseFile(positions, name, source, mode)
		trees[name], files[name] = tree, &File{Package: tree.Name.Name, PackageEnd: offset(tree.Name.End())}
		if err != nil {
			files[name].Error = err.Error()
		}
		if globals[path.Dir(name)] == nil {
			globals[path.Dir(name)] = map[string]bool{}
		}
		addTypes(tree, globals[path.Dir(name)])
	}
	for name, tree := range trees {
		files[name].describe(tree, globals[path.Dir(name)])
	}
	if err := json.NewEncoder(os.Stdout).Encode(files); err != nil {
		log.Fatal(err)
	}
}

func addTypes(tree *ast.File, globals map[string]bool) {
	ast.Inspect(tree, func(node ast.Node) bool {
		if spec, ok := node.(*ast.TypeSpec); ok {
			globals[spec.Name.Name] = true
		}
		_, isBlock := node.(*ast.BlockStmt)
		return !isBlock
	})
}

func (file *File) describe(tree *ast.File, globals map[string]bool) {
	ast.Inspect(tree, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.ImportSpec:
			if text, err := strconv.Unquote(node.Path.Value); err == nil {
				file.Imports = append(file.Imports, text)
			}
		case *ast.Ident:
			file.Names = append(file.Names, node.Name)
		case *ast.BasicLit:
			if text, err := strconv.Unquote(node.Value); err == nil {
				file.Strings = append(file.Strings, text)
			}
		case *ast.FuncDecl:
			if node.Recv.NumFields() == 1 && node.Body != nil {
				file.Methods = append(file.Methods, Method{
					Receiver: strings.TrimPrefix(types.ExprString(node.Recv.List[0].Type), "*"),
					Name:     node.Name.Name,
					NameAt:   offset(node.Name.Pos()),
					BodyAt:   offset(node.Body.Lbrace) + 1,
					IsEmpty:  len(node.Body.List) == 0,
				})
			}
		case *ast.ForStmt:
			if node.Post == nil {
				file.Loops = append(file.Loops, offset(node.Body.Lbrace)+1)
			}
		case *ast.KeyValueExpr:
			if function, ok := node.Value.(*ast.FuncLit); ok {
				file.Methods = append(file.Methods, Method{
					Name:   types.ExprString(node.Key),
					NameAt: offset(node.Key.Pos()),
					BodyAt: offset(function.Body.Lbrace) + 1,
				})
			}
		case *ast.CallExpr:
			file.addCall(node, globals)
		}
		return true
	})
}

func (file *File) addCall(call *ast.CallExpr, globals map[string]bool) {
	function, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return
	}
	file.Calls = append(file.Calls, function.Sel.Name)
	codec := types.ExprString(function.X)
	isCodec := codec == "gob" || codec == "labgob"
	if !isCodec || function.Sel.Name != "Register" || len(call.Args) != 1 {
		return
	}
	if kind, isPointer := typeOf(call.Args[0]); kind != nil && isGlobal(kind, globals) {
		file.Registered = append(file.Registered, Type{codec, types.ExprString(kind), isPointer})
	}
}

// typeOf returns the T of T{}, &T{}, new(T) or make(T), and nil for any other value.
func typeOf(value ast.Expr) (kind ast.Expr, isPointer bool) {
	switch value := value.(type) {
	case *ast.CompositeLit:
		return value.Type, false
	case *ast.UnaryExpr:
		if literal, ok := value.X.(*ast.CompositeLit); ok && value.Op == token.AND {
			return literal.Type, true
		}
	case *ast.CallExpr:
		name := types.ExprString(value.Fun)
		if (name == "new" || name == "make") && len(value.Args) > 0 {
			return value.Args[0], name == "new"
		}
	}
	return nil, false
}

// isGlobal reports whether a type can be named in any function of its file.
func isGlobal(kind ast.Expr, globals map[string]bool) bool {
	result := true
	ast.Inspect(kind, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.SelectorExpr: // A name from another package.
			return false
		case *ast.Ident:
			result = result && (globals[node.Name] || types.Universe.Lookup(node.Name) != nil)
		case *ast.Ellipsis: // The length of an array depends on its elements.
			result = false
		case *ast.CompositeLit, *ast.CallExpr: // Since Go 1.26, new also takes a value.
			result = false
		}
		return true
	})
	return result
}
