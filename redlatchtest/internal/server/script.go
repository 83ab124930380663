package server

import (
	"errors"
	"strconv"
	"strings"
	"sync"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"

	"github.com/redlatch/redlatch/internal/digest"
	"github.com/redlatch/redlatch/internal/testkit/resp"
)

// forbidGlobals keeps a script from reading or leaving global variables, as Redis does.
const forbidGlobals = `
setmetatable(_G, {
  __newindex = function(_, name) error('Attempt to create the global variable ' .. tostring(name), 2) end,
  __index = function(_, name) error('Attempt to read the undefined global variable ' .. tostring(name), 2) end,
})`

// openLua creates the Lua state that all scripts share. miniredis would create one for each run, which takes
// much longer than the script itself.
func (s *Server) openLua() {
	s.lua = lua.NewState(lua.Options{SkipOpenLibs: true})
	for name, open := range map[string]lua.LGFunction{
		lua.BaseLibName:   lua.OpenBase,
		lua.TabLibName:    lua.OpenTable,
		lua.StringLibName: lua.OpenString,
		lua.MathLibName:   lua.OpenMath,
	} {
		must(s.lua.CallByParam(lua.P{Fn: s.lua.NewFunction(open), Protect: true}, lua.LString(name)))
	}

	redis := s.lua.NewTable()
	s.lua.SetFuncs(redis, map[string]lua.LGFunction{
		"call":         func(l *lua.LState) int { return s.redisCall(l, true) },
		"pcall":        func(l *lua.LState) int { return s.redisCall(l, false) },
		"error_reply":  func(l *lua.LState) int { l.Push(s.toLua(Error(l.CheckString(1)))); return 1 },
		"status_reply": func(l *lua.LState) int { l.Push(s.toLua(resp.Status(l.CheckString(1)))); return 1 },
	})
	s.lua.SetGlobal("redis", redis)
	must(s.lua.DoString(forbidGlobals))
}

// runScript runs the command EVAL or EVALSHA.
func (s *Server) runScript(command string, args []string) any {
	if len(args) < 2 {
		return Error("ERR wrong number of arguments")
	}
	sourceOrDigest, keysAndArgs := args[0], args[2:]
	numKeys, err := strconv.Atoi(args[1])
	if err != nil || numKeys < 0 || numKeys > len(keysAndArgs) {
		return Error("ERR Number of keys can't be greater than number of args")
	}

	script := s.scripts[sourceOrDigest]
	if command == "EVAL" {
		if script, err = compile(sourceOrDigest); err != nil {
			return Error("ERR Error compiling script (new function): " + err.Error())
		}
		s.scripts[digest.Of(sourceOrDigest)] = script
	}
	if script == nil {
		return Error("NOSCRIPT No matching script. Please use EVAL.")
	}
	return s.execute(script, keysAndArgs[:numKeys], keysAndArgs[numKeys:])
}

func (s *Server) execute(script *lua.FunctionProto, keys, args []string) any {
	s.lua.G.Global.RawSetString("KEYS", s.newArray(keys))
	s.lua.G.Global.RawSetString("ARGV", s.newArray(args))
	defer s.lua.SetTop(0)

	s.lua.Push(s.lua.NewFunctionFromProto(script))
	err := s.lua.PCall(0, 1, nil)
	if err == nil {
		return fromLua(s.lua.Get(-1))
	}

	if raised, ok := errors.AsType[*lua.ApiError](err); ok {
		if reply, ok := fromLua(raised.Object).(Error); ok { // raised by redis.call
			return reply
		}
	}
	return Error("ERR " + strings.ReplaceAll(err.Error(), "\n", " "))
}

func (s *Server) newArray(elements []string) *lua.LTable {
	t := s.lua.CreateTable(len(elements), 0)
	for i, element := range elements {
		t.RawSetInt(i+1, lua.LString(element))
	}
	return t
}

// redisCall implements redis.call, which raises error replies, and redis.pcall, which returns them.
func (s *Server) redisCall(l *lua.LState, raiseErrors bool) int {
	command := make([]string, l.GetTop())
	for i := range command {
		switch arg := l.Get(i + 1).(type) {
		case lua.LNumber, lua.LString:
			command[i] = arg.String()
		default:
			l.RaiseError("Lua redis lib command arguments must be strings or integers")
		}
	}
	if len(command) == 0 {
		l.RaiseError("Please specify at least one argument for this redis.call() call")
	}

	reply := s.runCommand(command)
	value := s.toLua(reply)
	if _, isError := reply.(Error); isError && raiseErrors {
		l.Error(value, 1)
	}
	l.Push(value)
	return 1
}

// toLua converts a reply to a Lua value, by the rules of Redis.
func (s *Server) toLua(reply any) lua.LValue {
	tableWith := func(name, text string) lua.LValue {
		t := s.lua.NewTable()
		t.RawSetString(name, lua.LString(text))
		return t
	}
	switch r := reply.(type) {
	case int64:
		return lua.LNumber(r)
	case string:
		return lua.LString(r)
	case resp.Status:
		return tableWith("ok", string(r))
	case Error:
		return tableWith("err", string(r))
	case []any:
		t := s.lua.CreateTable(len(r), 0)
		for i, v := range r {
			t.RawSetInt(i+1, s.toLua(v))
		}
		return t
	}
	return lua.LFalse
}

// fromLua converts a script's result to a reply, by the rules of Redis.
func fromLua(v lua.LValue) any {
	switch v := v.(type) {
	case lua.LNumber:
		return int64(v)
	case lua.LString:
		return string(v)
	case lua.LBool:
		if v {
			return int64(1)
		}
	case *lua.LTable:
		if text := v.RawGetString("err"); text != lua.LNil {
			return Error(text.String())
		}
		if text := v.RawGetString("ok"); text != lua.LNil {
			return resp.Status(text.String())
		}
		array := make([]any, 0, v.Len())
		for i := 1; v.RawGetInt(i) != lua.LNil; i++ {
			array = append(array, fromLua(v.RawGetInt(i)))
		}
		return array
	}
	return nil
}

// compiled maps the source of each script to its *lua.FunctionProto, which all servers share.
var compiled sync.Map

func compile(source string) (*lua.FunctionProto, error) {
	if p, ok := compiled.Load(source); ok {
		return p.(*lua.FunctionProto), nil
	}
	body := strings.TrimPrefix(source, "#!lua") // this line is for the server
	chunk, err := parse.Parse(strings.NewReader(body), "user_script")
	if err != nil {
		return nil, err
	}
	proto, err := lua.Compile(chunk, "user_script")
	if err != nil {
		return nil, err
	}
	compiled.Store(source, proto)
	return proto, nil
}
