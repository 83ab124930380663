package main

var oneOwnerMutants = breaking("an-owned-lock-has-one-owner", []mutant{
	{
		rule: "Only the owner can renew or release an owned lock.",
		file: "owned/read.go",
		from: "h.Owner == owner {",
		to:   `h.Owner != "" {`,
		test: "owned/TestOnlyTheOwnerCanRenewAndRelease",
	},
	{
		rule: "Renew never acquires an owned lock.",
		file: "owned/lua/renew.lua",
		from: "if not holds(id) or record[1] ~= id then",
		to:   "if record[1] ~= id then",
		test: "tests/virtual/TestRenewNeverAcquiresTheLock",
	},
	{
		rule: "A delayed release does not free a later acquisition by the same owner.",
		file: "owned/lua/remove.lua",
		from: "if not holds(id) and not holds(REVOKED_FROM .. id) then return REFUSED end",
		to:   "",
		test: "tests/virtual/TestDelayedCallsDoNotAffectALaterAcquisitionByTheSameOwner",
	},
	{
		rule: "A delayed request for a short TTL does not undo a later Renew.",
		file: "owned/lua/renew.lua",
		from: "if record[2] ~= versionRead then",
		to:   "if false then",
		test: "tests/virtual/TestDelayedCallsDoNotUndoALaterRenewal",
	},
	{
		rule: "The version of an owned lock's record does not repeat after a failover.",
		file: "owned/lua/record.lua",
		from: "math.max(version + 1, now())",
		to:   "version + 1",
		test: "tests/virtual/TestDelayedRenewalDoesNotUndoOneAfterAFailover",
	},
	{
		rule: "An owner is reported only if a majority has its record.",
		file: "owned/read.go",
		from: "case h.records >= quorum:",
		to:   "case h.records > 0:",
		test: "tests/virtual/TestRecordOnAMinorityIsNotReported",
	},
})

var sameOwnerMutants = breaking("an-owner-can-rely-on-sameowner", []mutant{
	{
		rule: "A refusal says whether the holder is the same owner.",
		file: "owned/read.go",
		from: "h.Owner == owner && !h.isRevoked",
		to:   "h.Owner != \"\" && !h.isRevoked",
		test: "owned/TestRefusedAcquireDescribesTheHolder",
	},
	{
		rule: "A failed Acquire does not release a lock that a retry relies on.",
		file: "owned/lua/undo.lua",
		from: "if record[2] ~= '0' then return end",
		to:   "",
		test: "tests/virtual/TestFailedAcquireDoesNotReleaseALockThatARetryReliesOn",
	},
	{
		rule: "A delayed acquire does not extend an owned lock that was never renewed or confirmed.",
		file: "owned/lua/admit.lua",
		from: "if successor == holder and redis",
		to:   "if successor == holder and redis.call('HGET', recordKey, 'version') ~= '0' and redis",
		test: "tests/virtual/TestDelayedAcquireDoesNotOutlastARecordThatWasNeverRenewed",
	},
	{
		rule: "A set has SameOwner only if every member is confirmed.",
		file: "owned/try.go",
		from: "if len(gone) > 0 {",
		to:   "if len(gone) == len(c.members) {",
		test: "tests/virtual/TestRetryReliesOnAnOwnedSetOnlyIfNoMemberIsUndone",
	},
	{
		rule: "SameOwner describes the member that expires first.",
		file: "owned/try.go",
		from: "slices.MinFunc",
		to:   "slices.MaxFunc",
		test: "tests/virtual/TestOwnedSetHasSameOwnerOnlyIfEveryMemberIsHeld",
	},
})

var oldTokenMutants = breaking("an-owned-lock-never-gets-an-old-token", []mutant{
	{
		rule: "A late commit does not restore an old token.",
		file: "owned/lua/commit.lua",
		from: "if tonumber(token) < tonumber(lowestToken) then return REFUSED end",
		to:   "",
		test: "tests/virtual/TestDelayedAcquireDoesNotRestoreAnOldToken",
	},
	{
		rule: "A node refuses a commit whose token is lower than one that it has stored.",
		file: "owned/lua/admit.lua",
		from: "math.max(lastToken + 1, now() - MAX_PROPOSAL_SKEW)",
		to:   "now() - MAX_PROPOSAL_SKEW",
		test: "tests/virtual/TestDelayedAcquireDoesNotRestoreAnOldToken",
	},
	{
		rule: "A node refuses a commit whose token is so old that it may have forgotten a higher one.",
		file: "owned/lua/admit.lua",
		from: "math.max(lastToken + 1, now() - MAX_PROPOSAL_SKEW)",
		to:   "lastToken + 1",
		test: "tests/virtual/TestDelayedAcquireDoesNotRestoreAnOldToken",
	},
	{
		rule: "A late waiter for an owned lock does not restore an old token.",
		file: "owned/lua/admit.lua",
		from: "if holder == RESERVED_FOR .. id then noteAdmission() end",
		to:   "",
		test: "tests/virtual/TestDelayedWaiterDoesNotRestoreAnOldToken",
	},
	{
		rule: "A late acquire does not restore an owner's record.",
		file: "owned/lua/admit.lua",
		from: "redis.call('DEL', recordKey)",
		to:   "",
		test: "tests/virtual/TestDelayedAcquireDoesNotRestoreTheOwnerOfARevokedLock",
	},
	{
		rule: "A node keeps the token of a commit until its clock has passed it.",
		file: "core/engine/lua/prelude.lua",
		from: "stateTTL + tokenLeadMillis",
		to:   "stateTTL",
		test: "tests/virtual/TestNodeDoesNotAcceptACommitAgainAfterItsLockHasExpired",
	},
	{
		rule: "A failed Acquire does not erase a token that a retry has seen.",
		file: "owned/acquire.go",
		from: "TokenWasUsed: true, ",
		to:   "",
		test: "tests/virtual/TestFailedAcquireDoesNotEraseATokenThatARetryHasSeen",
	},
})

var ownedSetMutants = breaking("an-owned-set-is-whole-or-free", []mutant{
	{
		rule: "A set is undone as a whole if one commit fails.",
		file: "owned/acquire.go",
		from: "releaseMutexes(c.members,",
		to:   "releaseMutexes(c.members[1:],",
		test: "tests/virtual/TestOwnedSetThatFailsLeavesNothingBehind",
	},
	{
		rule: "A set is not returned once a member has expired.",
		file: "owned/acquire.go",
		from: "i >= 0 && len(errs) == 0",
		to:   "i == 0 && len(errs) == 0",
		test: "tests/virtual/TestOwnedSetIsNotReturnedOnceAMemberHasExpired",
	},
	{
		rule: "A provider that is closing serves the later requests of a call on owned locks.",
		file: "core/engine/close.go",
		from: "ctx.Value(workKey{e}) != nil",
		to:   "false",
		test: "tests/virtual/TestClosingWaitsForAWholeCallOnAnOwnedSet",
	},
	{
		rule: "Sets are acquired in the order of their names.",
		file: "owned/acquire.go",
		from: "cmp.Compare(a.Name(), b.Name())",
		to:   "cmp.Compare(a.position, b.position)",
		test: "tests/virtual/TestOwnersOfOverlappingSetsAllFinish",
	},
	{
		rule: "A waiting set releases its later members.",
		file: "owned/wait.go",
		from: "releaseMutexes(later,",
		to:   "releaseMutexes(later[:0],",
		test: "tests/virtual/TestWaitingOwnedSetHoldsNothing",
	},
})
