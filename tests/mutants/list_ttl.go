package main

var ttlMutants = breaking("a-ttl-changes-only-on-request", []mutant{
	{
		rule: "A lock with a fixed TTL is not extended.",
		file: "core/engine/timing.go",
		from: "timing{ttl: opts.TTL,",
		to:   "timing{ttl: opts.TTL, cadence: opts.TTL / 3,",
		test: "core/engine/TestFixedTTLIsNeitherExtendedNorReleased",
	},
	{
		rule: "A lock with a fixed TTL is never passed on within a process.",
		file: "core/engine/delegate.go",
		from: " && !r.timing.isFixed()",
		to:   "",
		test: "tests/virtual/TestFixedTTLIsNeverPassedOnWithinTheProcess",
	},
	{
		rule: "Callers with different options do not get each other's leases.",
		file: "core/engine/localqueue.go",
		from: "func(c *caller) bool { return c.group == group }",
		to:   "func(c *caller) bool { return true }",
		test: "core/engine/TestLockIsNotPassedToACallerWithOtherOptions",
	},
	{
		rule: "A fixed TTL is restored only for the time that remains.",
		file: "core/engine/acquisition.go",
		from: "if !a.fixedUntil.IsZero() {",
		to:   "if false {",
		test: "tests/virtual/TestFixedTTLIsRestoredOnlyForTheTimeThatRemains",
	},
	{
		rule: "A shorter TTL applies to the lease even if Extend fails.",
		file: "core/engine/locklease.go",
		from: "h.deadline = now.Add(Validity(ttl))",
		to:   "",
		test: "tests/virtual/TestShorterTTLAppliesToTheLeaseEvenIfExtendFails",
	},
	{
		rule: "A late extension never shortens the TTL.",
		file: "core/engine/lua/extend.lua",
		from: "math.max(ttl, timeLeft(id))",
		to:   "ttl",
		test: "tests/virtual/TestLateCallsNeverShortenTheTTL",
	},
	{
		rule: "A late acquire does not undo a call of Extend.",
		file: "core/engine/lua/acquire.lua",
		from: "if not holderHasSetTTL then",
		to:   "if true then",
		test: "tests/virtual/TestLateCopyOfTheAcquireDoesNotUndoAnExtend",
	},
	{
		rule: "A delayed request for a long TTL does not undo a later Extend.",
		file: "core/engine/lua/setttl.lua",
		from: "if mayShorten and version < lastVersion then",
		to:   "if false then",
		test: "tests/virtual/TestLateCopyOfAnOlderExtendChangesNothing",
	},
	{
		rule: "A delayed request never lowers a holder's version.",
		file: "core/engine/lua/setttl.lua",
		from: "if isNew then",
		to:   "if true then",
		test: "tests/virtual/TestDelayedMinimumHoldTimeSucceedsAndRevivesNoOlderExtend",
	},
})

var minimumHoldMutants = breaking("a-minimum-hold-time-outlives-its-holder", []mutant{
	{
		rule: "The shortcut for releasing an idle mutex does not skip a minimum hold time or a tombstone.",
		file: "redlock/lua/releaseidle.lua",
		from: "#ARGV == 3",
		to:   "true",
		test: "tests/virtual/TestReleaseShortcutHasTheSameEffect",
	},
	{
		rule: "A release after the deadline respects the minimum hold time.",
		file: "core/engine/held.go",
		from: "h.deadline = now.Add(now.Until(h.deadline))",
		to:   "h.deadline, h.confirmedHold = now.Add(now.Until(h.deadline)), time.Time{}",
		test: "tests/virtual/TestMinimumHoldTimeKeepsOthersOut",
	},
	{
		rule: "A minimum hold time beyond Expiry survives a crash.",
		file: "core/engine/locklease.go",
		from: "remaining <= max(now.Until(h.deadline), 0)",
		to:   "true",
		test: "core/engine/TestMinimumHoldBeyondTheDeadlineIsStoredAtOnce",
	},
	{
		rule: "Extend does not cut a minimum hold time short, even one that is in flight.",
		file: "core/engine/locklease.go",
		from: "max(ttl, time.Until(h.holdUntilLocked()))",
		to:   "ttl",
		test: "core/engine/TestExtendRespectsAMinimumHoldThatIsInFlight",
	},
	{
		rule: "A lock is not passed on within a process during its minimum hold time.",
		file: "core/engine/cohort.go",
		from: "now.Monotonic.Before(h.holdUntilLocked())",
		to:   "false",
		test: "tests/virtual/TestMinimumHoldTimeAppliesWithinTheProcess",
	},
	{
		rule: "A delayed acquire does not admit an ID during its minimum hold time.",
		file: "core/engine/lua/acquire.lua",
		from: " or holds(RELEASED_BY .. id)",
		to:   "",
		test: "tests/virtual/TestDelayedCallsDoNotFreeASlotDuringItsMinimumHoldTime",
	},
})

var stoppingHolderMutants = breaking("a-stopping-holder-keeps-its-lock", []mutant{
	{
		rule: "A missed deadline does not release a lock whose work may be running.",
		file: "core/engine/held.go",
		from: "h.loseLocked(observe.Deadline, err, now)",
		to:   "h.loseLocked(observe.Deadline, err, now); h.sendReleaseLocked()",
		test: "tests/virtual/TestHolderKeepsTheLockAfterItsDeadlineUntilItReleases",
	},
	{
		rule: "Close does not release a lease whose deadline it is the first to notice.",
		file: "core/engine/close.go",
		from: "errs[i] = h.close()",
		to:   "if errs[i] = h.close(); h.loss != nil { _ = h.current.lease.Release(context.Background()) }",
		test: "tests/virtual/TestCloseLeavesALostLeaseToItsHolder",
	},
	{
		rule: "A revoked writer keeps readers out.",
		file: "redlock/lua/rwmutex.lua",
		from: "'^%a+:read:'",
		to:   "'^revoked:'",
		test: "tests/virtual/TestOnlyARevokedReaderStillSharesWithReaders",
	},
	{
		rule: "A delayed acquire does not admit an ID that has been revoked.",
		file: "core/engine/lua/acquire.lua",
		from: "holds(REVOKED_FROM .. id) or ",
		to:   "",
		test: "tests/virtual/TestDelayedAcquireDoesNotUndoARevocation",
	},
})
