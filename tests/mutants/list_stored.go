package main

var storedMutants = []mutant{
	// Stored data.
	{
		rule: "A stored lock's keys keep their names.",
		file: "internal/keys/suffixes.go",
		from: "= \"slots\"",
		to:   "= \"seats\"",
		test: "tests/virtual/TestFormat1StaysReadable",
	},
	{
		rule: "A stored lock's fields keep their names.",
		file: "core/engine/lua/prelude.lua",
		from: "VERSION_OF = 'version:'",
		to:   "VERSION_OF = 'v:'",
		test: "tests/virtual/TestFormat1StaysReadable",
	},
}
