package main

var tokenMutants = breaking("fencing-tokens-rise", []mutant{
	{
		rule: "Each token is higher than the last, even if the clock has been set back.",
		file: "core/engine/lua/acquire.lua",
		from: "math.max((lastToken or 0) + 1, minToken)",
		to:   "minToken",
		test: "tests/virtual/TestTokensRiseIfAClockIsSetBackWithinTheRetention",
	},
	{
		rule: "The shortcut for an idle mutex does not repeat a token.",
		file: "redlock/lua/acquireidle.lua",
		from: "lastToken < token",
		to:   "lastToken <= token",
		test: "tests/virtual/TestAcquireShortcutHasTheSameEffect",
	},
	{
		rule: "A token is stored on a majority before the lock is returned.",
		file: "redlock/acquire.go",
		from: "if !unanimous {",
		to:   "if !unanimous && false {",
		test: "tests/virtual/TestTokenIsStoredOnAMajorityBeforeLockReturns",
	},
	{
		rule: "A client whose clock is wrong does not choose the token.",
		file: "core/engine/lua/acquire.lua",
		from: "math.abs(proposedToken - now()) < MAX_PROPOSAL_SKEW",
		to:   "proposedToken > 0",
		test: "tests/virtual/TestTokensRiseWhateverTheClientsClocksShow",
	},
	{
		rule: "The shortcut for releasing an idle mutex keeps a token that has been read.",
		file: "redlock/lua/releaseidle.lua",
		from: "not tokenWasUsed and ",
		to:   "",
		test: "tests/virtual/TestReleaseShortcutHasTheSameEffect",
	},
	{
		rule: "A late release does not erase the token of a waiter that has given up its minority.",
		file: "core/engine/lua/acquire.lua",
		from: "elseif lastToken then",
		to:   "elseif lastToken and ticket < 0 then",
		test: "tests/virtual/TestLateReleaseDoesNotEraseTheTokenOfAWaiterThatGaveUpItsMinority",
	},
	{
		rule: "A lock is passed on only with tokens that the nodes have stored.",
		file: "core/engine/cohort.go",
		from: "previous.token < h.lastToken",
		to:   "previous.token <= h.lastToken",
		test: "core/engine/TestCohortEndsWhenItsTokensAreUsedUp",
	},
	{
		rule: "Permits are not passed on within a process, which would lower their tokens.",
		file: "semaphore/semaphore.go",
		from: "Capacity: limit, Weight: permits,",
		to:   "Capacity: limit / permits, Weight: 1, Exclusive: 2*permits > limit,",
		test: "tests/virtual/TestTokensOfPermitsRise",
	},
})

var fenceMutants = breaking("a-fence-loses-no-update", []mutant{
	{
		rule: "A fence in PostgreSQL fails unless it has stored every token of a set.",
		file: "fence/postgres.go",
		from: "affected != int64(len(locks))",
		to:   "affected == 0",
		test: "fence/TestSetIsRefusedUnlessEveryTokenIsStored",
	},
	{
		rule: "A fence checks the lowest token of a name that is listed twice.",
		file: "fence/fence.go",
		from: "cmp.Compare(a.token, b.token)",
		to:   "cmp.Compare(b.token, a.token)",
		test: "fence/TestLowestTokenOfANameIsCheckedAndTheHighestIsStored",
	},
	{
		rule: "A fence stores the highest token of a name that is listed twice.",
		file: "fence/fence.go",
		from: "} else if isLast {",
		to:   "} else if !isLast {",
		test: "fence/TestLowestTokenOfANameIsCheckedAndTheHighestIsStored",
	},
	{
		rule: "A fence that fails rolls the transaction back.",
		file: "fence/fence.go",
		from: "_ = rollback()",
		to:   "",
		test: "fence/TestEveryFailedStatementRollsBack",
	},
	{
		rule: "A fence in MySQL refuses an old snapshot of any one member.",
		file: "fence/mysql.go",
		from: "affected != mysqlAffectedPerChange*int64(len(locks))",
		to:   "affected < int64(len(locks))",
		test: "fence/TestSetIsRefusedUnlessEveryTokenIsStored",
	},
	{
		rule: "A fence locks the rows of LockAll's members in the order of their names.",
		file: "fence/fence.go",
		from: "cmp.Compare(a.name, b.name)",
		to:   "cmp.Compare(a.name, a.name)",
		test: "fence/TestMembersArePresentedInTheOrderOfTheirNames",
	},
	{
		rule: "A fence in MySQL locks every row of a large set before its first read.",
		file: "fence/mysql.go",
		from: "slices.Chunk(all, mysqlMaxBatchSize)",
		to:   "slices.Chunk(all[:1], mysqlMaxBatchSize)",
		test: "fence/TestMySQLLocksEveryRowOfALargeSetBeforeItReads",
	},
	{
		rule: "A fence refuses a lease that has been released.",
		file: "fence/holder.go",
		from: "lock.wasReleased = wasReleased(holder)",
		to:   "",
		test: "fence/TestReleasedLeaseIsRefusedBeforeAnyStatement",
	},
})
