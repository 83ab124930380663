package main

var keyMutants = breaking("locks-keep-to-their-own-keys", []mutant{
	{
		rule: "The keys of one lock cannot be locked as another.",
		file: "core/engine/resource.go",
		from: "if keys.IsReserved(key) {",
		to:   "if false {",
		test: "TestEveryOperationOnAnInvalidLockFails",
	},
	{
		rule: "A lock has its own copy of the caller's name.",
		file: "core/engine/resource.go",
		from: "strings.Clone(name)",
		to:   "strings.TrimSpace(name)", // TrimSpace copies nothing, but keeps the package imported.
		test: "tests/virtual/TestCallerMayReuseItsMemory",
	},
	{
		rule: "A semaphore leaves a sorted set without a TTL alone.",
		file: "semaphore/lua/semaphore.lua",
		from: "keyTTL == -1",
		to:   "false",
		test: "tests/virtual/TestApplicationsKeyWithoutATTLSurvives",
	},
	{
		rule: "A semaphore takes a member for a permit only if its prefix is one of ours.",
		file: "semaphore/lua/semaphore.lua",
		from: "(isState or string.find(prefix, '^#%d+:')) and isPermit(rest)",
		to:   "isPermit(rest)",
		test: "tests/virtual/TestSemaphoreLeavesASetWithOtherMembersAlone",
	},
	{
		rule: "The removal of expired permits stops at a member that is not a permit.",
		file: "semaphore/lua/semaphore.lua",
		from: "not hasExpired or memberError(member, score)",
		to:   "not hasExpired",
		test: "tests/virtual/TestApplicationsMemberInAHeldSemaphoreSurvives",
	},
	{
		rule: "A semaphore does not take a UUID for a permit.",
		file: "semaphore/lua/semaphore.lua",
		from: " or mayBeUUID(member)",
		to:   "",
		test: "tests/virtual/TestSemaphoreLeavesASetWithOtherMembersAlone",
	},
	{
		rule: "The shortcut for an idle mutex does not grant a name that is held as a reader-writer lock.",
		file: "redlock/lua/acquireidle.lua",
		from: "tombstonesKey, rwHoldersKey)",
		to:   "tombstonesKey)",
		test: "tests/virtual/TestMutexesAndReaderWriterLocksCannotShareAName",
	},
	{
		rule: "A mutex refuses a reader-writer lock whatever prefixes its ID has.",
		file: "redlock/lua/rwmutex.lua",
		from: "'^[a-z:]*:'",
		to:   "'^:?[a-z]*:'",
		test: "tests/virtual/TestMutexRefusesAReaderInEveryState",
	},
	{
		rule: "An owned lock is refused while its name is held as a reader-writer lock.",
		file: "core/engine/keys.go",
		from: "append(acquire, extra)",
		to:   "append(own, extra)",
		test: "tests/virtual/TestOwnedLocksAndReaderWriterLocksCannotShareAName",
	},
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
})
