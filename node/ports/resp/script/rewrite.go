package script

import (
	"slices"
	"strconv"

	"github.com/yuin/gopher-lua/ast"
)

// fieldsPerCall is the number of fields of a table constructor that one call of opFill stores. Each
// takes two of a function's 200 registers.
const fieldsPerCall = 20

// rewriter replaces the constructs that allocate memory or modify a table with calls of the functions
// in operators.go. It also steers around constructs that gopher-lua compiles wrongly; TestLanguage
// has an example of each. It panics with a syntaxError if the script is too complex.
type rewriter struct {
	depth     int
	functions int
}

func (r *rewriter) descend(n ast.PositionHolder) {
	if r.depth++; r.depth > maxSyntaxDepth {
		panic(syntaxError{n.Line(), "chunk has too many syntax levels"})
	}
}

func (r *rewriter) ascend() { r.depth-- }

func (r *rewriter) block(stmts []ast.Stmt) (out []ast.Stmt) {
	for _, s := range stmts {
		if local, ok := s.(*ast.LocalAssignStmt); ok && isLocalFunction(local) {
			// The function must stay where it is to see its own name, so it is charged afterwards.
			r.function(local.Exprs[0].(*ast.FunctionExpr))
			out = append(out, s, callStmt(s, opClosure, name(s, local.Names[0])))
		} else {
			out = append(out, r.stmt(s))
		}
	}
	return out
}

// isLocalFunction tells "local function f" from "local f = function". The parser gives both the same
// tree, but records a last line only for the first.
func isLocalFunction(s *ast.LocalAssignStmt) bool { return s.LastLine() != 0 }

func (r *rewriter) stmt(stmt ast.Stmt) ast.Stmt {
	r.descend(stmt)
	defer r.ascend()
	switch s := stmt.(type) {
	case *ast.AssignStmt:
		return r.assignment(s, s.Lhs, s.Rhs)
	case *ast.FuncDefStmt:
		target := s.Name.Func
		if target == nil {
			method := at(s, &ast.StringExpr{Value: s.Name.Method})
			target = at(s, &ast.AttrGetExpr{Object: s.Name.Receiver, Key: method})
			s.Func.ParList.Names = slices.Insert(s.Func.ParList.Names, 0, "self")
		}
		return r.assignment(s, []ast.Expr{target}, []ast.Expr{s.Func})
	case *ast.LocalAssignStmt:
		r.exprs(s.Exprs)
	case *ast.FuncCallStmt:
		s.Expr = discardResults(r.expr(s.Expr).(*ast.FuncCallExpr))
	case *ast.ReturnStmt:
		r.exprs(s.Exprs)
	case *ast.DoBlockStmt:
		s.Stmts = r.block(s.Stmts)
	case *ast.IfStmt:
		s.Condition, s.Then, s.Else = r.expr(s.Condition), r.block(s.Then), r.block(s.Else)
	case *ast.WhileStmt:
		s.Condition, s.Stmts = r.expr(s.Condition), r.loopBody(s, s.Stmts)
	case *ast.RepeatStmt:
		s.Condition, s.Stmts = r.expr(s.Condition), r.loopBody(s, s.Stmts)
	case *ast.NumberForStmt:
		s.Init, s.Limit, s.Stmts = r.operand(s.Init), r.operand(s.Limit), r.loopBody(s, s.Stmts)
		if s.Step != nil {
			s.Step = r.operand(s.Step)
		}
	case *ast.GenericForStmt:
		// The compiler initializes all three control variables only if they come from a call.
		s.Exprs, s.Stmts = []ast.Expr{callExpr(s, opValues, r.exprs(s.Exprs)...)}, r.loopBody(s, s.Stmts)
	case *ast.BreakStmt:
	default:
		panic(syntaxError{s.Line(), "goto and labels are not part of Lua 5.1"})
	}
	return stmt
}

// discardResults turns the statement "f(x)" into "opDiscard(f)(x)". The mark is on the function, so it
// follows aliases of redis.call, and does not extend to the calls in the arguments or inside f.
func discardResults(call *ast.FuncCallExpr) ast.Expr {
	if mayRunCommand(call) {
		call.Func = single(callExpr(call, opDiscard, single(call.Func)))
	}
	return call
}

// mayRunCommand spares the most common other calls the cost of the mark. Without the mark, a reply is
// merely validated. redis.call refuses a call without arguments, and the table of a method call.
func mayRunCommand(call *ast.FuncCallExpr) bool {
	if field, ok := call.Func.(*ast.AttrGetExpr); ok {
		if library, ok := field.Object.(*ast.IdentExpr); ok && library.Value == "table" {
			return false
		}
	}
	return call.Receiver == nil && len(call.Args) > 0
}

// loopBody rewrites the body of a loop. The compiler lets break close upvalues only if the outermost
// block of the body has one, so a body with a function in it is given one.
func (r *rewriter) loopBody(loop ast.Stmt, body []ast.Stmt) []ast.Stmt {
	before := r.functions
	body = r.block(body)
	if r.functions == before {
		return body
	}
	const anchor = "(anchor)"
	refer := at(loop, &ast.ReturnStmt{Exprs: []ast.Expr{name(loop, anchor)}})
	f := at(loop, &ast.FunctionExpr{ParList: &ast.ParList{}, Stmts: []ast.Stmt{refer}})
	r.function(f)
	return slices.Insert(body, 0, declare(loop, []string{anchor}, f))
}

// assignment evaluates everything into temporary variables before it assigns anything, which the
// compiler fails to do for local variables. "a, t[k] = x, y" becomes
//
//	do local o, i = t, k; local v0, v1 = x, y; opSet(o, i, v1); a = v0 end
func (r *rewriter) assignment(s ast.Stmt, targets, values []ast.Expr) ast.Stmt {
	r.exprs(values)
	var block, stores []ast.Stmt
	var temporaries []string
	for i, target := range targets {
		n := strconv.Itoa(i)
		object, key, value := "(object)"+n, "(key)"+n, "(value)"+n
		temporaries = append(temporaries, value)
		if field, ok := target.(*ast.AttrGetExpr); ok {
			block = append(block, declare(s, []string{object, key}, r.expr(field.Object), r.expr(field.Key)))
			stores = append(stores, callStmt(s, opSet, name(s, object), name(s, key), name(s, value)))
		} else {
			stores = append(stores, at(s, &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{name(s, value)}}))
		}
	}
	slices.Reverse(stores)
	block = append(block, declare(s, temporaries, values...))
	return at(s, &ast.DoBlockStmt{Stmts: append(block, stores...)})
}

// exprs rewrites a list in place and returns it.
func (r *rewriter) exprs(list []ast.Expr) []ast.Expr {
	for i, e := range list {
		list[i] = r.expr(e)
	}
	return list
}

func (r *rewriter) expr(expr ast.Expr) ast.Expr {
	if expr == nil {
		return nil
	}
	r.descend(expr)
	defer r.ascend()
	switch e := expr.(type) {
	case *ast.StringConcatOpExpr:
		return r.concatenation(e)
	case *ast.TableExpr:
		return r.constructor(e)
	case *ast.FunctionExpr:
		r.function(e)
		return single(callExpr(e, opClosure, e))
	case *ast.ArithmeticOpExpr:
		e.Lhs, e.Rhs = r.operand(e.Lhs), r.operand(e.Rhs)
	case *ast.UnaryMinusOpExpr:
		e.Expr = r.operand(e.Expr)
	case *ast.AttrGetExpr:
		e.Object, e.Key = r.expr(e.Object), r.expr(e.Key)
	case *ast.FuncCallExpr:
		e.Func, e.Receiver, e.Args = r.expr(e.Func), r.expr(e.Receiver), r.exprs(e.Args)
	case *ast.LogicalOpExpr:
		e.Lhs, e.Rhs = r.expr(e.Lhs), r.expr(e.Rhs)
	case *ast.RelationalOpExpr:
		e.Lhs, e.Rhs = r.expr(e.Lhs), r.expr(e.Rhs)
	case *ast.UnaryNotOpExpr:
		e.Expr = r.expr(e.Expr)
	case *ast.UnaryLenOpExpr:
		e.Expr = r.expr(e.Expr)
	}
	return expr
}

func (r *rewriter) function(f *ast.FunctionExpr) {
	if r.functions++; r.functions > maxFunctions {
		panic(syntaxError{f.Line(), "chunk has too many functions"})
	}
	f.Stmts = r.block(f.Stmts)
}

// operand rewrites an expression that is used as a number. If it is a string, the virtual machine
// would convert it unmetered and by the rules of Go, in which "010" is eight.
func (r *rewriter) operand(e ast.Expr) ast.Expr {
	if _, ok := e.(*ast.NumberExpr); ok {
		return e
	}
	return single(callExpr(e, opNumber, single(r.expr(e))))
}

// concatenation turns "a .. b .. c" into one call.
func (r *rewriter) concatenation(e *ast.StringConcatOpExpr) ast.Expr {
	operands := []ast.Expr{e.Lhs}
	rest := e.Rhs
	for next, ok := rest.(*ast.StringConcatOpExpr); ok; next, ok = rest.(*ast.StringConcatOpExpr) {
		operands, rest = append(operands, next.Lhs), next.Rhs
	}
	return single(callExpr(e, opConcat, r.exprs(append(operands, single(rest)))...))
}

// constructor turns "{a, k = b, f()}" into opSpread(opFill(opTable(2), 1, a, "k", b), 2, f()).
func (r *rewriter) constructor(e *ast.TableExpr) ast.Expr {
	var pairs, spread []ast.Expr
	elements := 0
	for i, field := range e.Fields {
		key, value := r.expr(field.Key), r.expr(field.Value)
		if key == nil {
			elements++
			key = number(e, elements)
			if i == len(e.Fields)-1 && isMultiple(value) {
				spread = []ast.Expr{key, value}
				break
			}
		}
		pairs = append(pairs, key, single(value))
	}
	table := callExpr(e, opTable, number(e, elements))
	for chunk := range slices.Chunk(pairs, 2*fieldsPerCall) {
		table = callExpr(e, opFill, append([]ast.Expr{table}, chunk...)...)
	}
	if spread != nil {
		table = callExpr(e, opSpread, append([]ast.Expr{table}, spread...)...)
	}
	return single(table)
}

// isMultiple reports whether e may have any number of values.
func isMultiple(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		return !e.AdjustRet
	case *ast.Comma3Expr:
		return !e.AdjustRet
	}
	return false
}

// single gives e exactly one value, as parentheses do.
func single(expr ast.Expr) ast.Expr {
	switch e := expr.(type) {
	case *ast.FuncCallExpr:
		e.AdjustRet = true
	case *ast.Comma3Expr:
		e.AdjustRet = true
	}
	return expr
}

// at gives a new node the line of the node that it replaces.
func at[N ast.PositionHolder](origin ast.PositionHolder, node N) N {
	node.SetLine(origin.Line())
	return node
}

func name(origin ast.PositionHolder, name string) ast.Expr {
	return at(origin, &ast.IdentExpr{Value: name})
}

func number(origin ast.PositionHolder, n int) ast.Expr {
	return at(origin, &ast.NumberExpr{Value: strconv.Itoa(n)})
}

func declare(origin ast.PositionHolder, names []string, values ...ast.Expr) ast.Stmt {
	return at(origin, &ast.LocalAssignStmt{Names: names, Exprs: values})
}

func callExpr(origin ast.PositionHolder, operator string, args ...ast.Expr) ast.Expr {
	return at(origin, &ast.FuncCallExpr{Func: name(origin, operator), Args: args})
}

func callStmt(origin ast.PositionHolder, operator string, args ...ast.Expr) ast.Stmt {
	return at(origin, &ast.FuncCallStmt{Expr: callExpr(origin, operator, args...)})
}
