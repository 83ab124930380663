package main

var semaphoreMutants = breaking("a-semaphore-keeps-to-its-limit", []mutant{
	{
		rule: "A semaphore uses only the first node.",
		file: "semaphore/semaphore.go",
		from: "FirstNodeOnly: true",
		to:   "FirstNodeOnly: false",
		test: "semaphore/TestOnlyTheFirstNodeIsUsed",
	},
	{
		rule: "Several permits are granted only if all of them fit.",
		file: "semaphore/lua/semaphore.lua",
		from: "+ permits <= limit",
		to:   "+ 1 <= limit",
		test: "tests/virtual/TestSeveralPermitsAreHeldUnderOneLease",
	},
	{
		rule: "An extension renews all the permits of a lease.",
		file: "semaphore/lua/semaphore.lua",
		from: "for n = 1, countPermits(holder) do",
		to:   "for n = 1, 1 do",
		test: "tests/virtual/TestSeveralPermitsAreHeldUnderOneLease",
	},
	{
		rule: "Each new permit displaces an expired one.",
		file: "semaphore/lua/semaphore.lua",
		from: "evictExpired(permits + MAX_MEMBERS_PRUNED)",
		to:   "evictExpired(MAX_MEMBERS_PRUNED)",
		test: "tests/virtual/TestExpiredHoldersAreRemovedBeforeOthersTakeTheirPlace",
	},
	{
		rule: "Callers with different weights do not get each other's permits.",
		file: "core/engine/queueset.go",
		from: "groupKey{q, r.spec.Mode, *r.timing}",
		to:   "groupKey{queue: q, timing: *r.timing}",
		test: "tests/virtual/TestCallersWithDifferentWeightsAreServedInOrder",
	},
	{
		rule: "Each holder of permits has a different slot.",
		file: "semaphore/lua/semaphore.lua",
		from: "integer(middle)) > middle then",
		to:   "integer(middle)) > middle + 1 then",
		test: "tests/virtual/TestSemaphoreGrantsUpToItsLimit",
	},
})
