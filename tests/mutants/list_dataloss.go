package main

var restartGuardMutants = breaking("with-restartguard-a-node-may-lose-its-data", []mutant{
	{
		rule: "The shortcut for an idle mutex does not bypass the stored restart guard.",
		file: "redlock/lua/acquireidle.lua",
		from: " or state[2] then",
		to:   " then",
		test: "tests/virtual/TestAcquireShortcutHasTheSameEffect",
	},
	{
		rule: "A node that has restarted commits no owned lock until the restart guard is over.",
		file: "owned/owned.go",
		from: "guardLua + commitLua",
		to:   "commitLua",
		test: "tests/virtual/TestRestartWithOlderDataDoesNotCountForACommit",
	},
	{
		rule: "A node that has restarted confirms no owned lock until the restart guard is over.",
		file: "owned/owned.go",
		from: "guardLua + confirmLua",
		to:   "confirmLua",
		test: "tests/virtual/TestRestartWithOlderDataDoesNotBringBackAnOwner",
	},
	{
		rule: "With several nodes, one that has restarted does not count for Renew until the restart guard is over.",
		file: "owned/owned.go",
		from: "guardLua + renewLua",
		to:   "renewLua",
		test: "tests/virtual/TestRestartWithOlderDataDoesNotCountForRenew",
	},
	{
		rule: "With several nodes, one that has restarted counts for Extend only after the whole restart guard.",
		file: "core/engine/extension.go",
		from: "transport.FormatMillis(guard)",
		to:   "transport.FormatMillis(guard * 9 / 10)",
		test: "tests/virtual/TestOneOfTwoNodesDoesNotCountDuringItsGuard",
	},
	{
		rule: "No late call keeps an owned lock's mutex until the restart guard is over and a late commit would count.",
		file: "owned/lua/admit.lua",
		from: "if successor == holder and guardError",
		to:   "if false and guardError",
		test: "tests/virtual/TestLateCallsDoNotKeepAnOldTokenBeyondTheGuard",
	},
})

var minReplicasMutants = breaking("with-minreplicas-a-failover-grants-no-lock-twice", []mutant{
	{
		rule: "A grant needs replicas even if it shares its batch with a read.",
		file: "core/internal/transport/execute.go",
		from: "slices.ContainsFunc(calls, func(c *Call) bool { return c.Replicate })",
		to:   "calls[0].Replicate",
		test: "core/internal/transport/TestMissingReplicasFailOnlyTheCallsThatNeedThem",
	},
	{
		rule: "A failed WAIT is not forgotten after a NOSCRIPT.",
		file: "core/internal/transport/execute.go",
		from: "cmp.Or(resp.replicationErr, retried.replicationErr)",
		to:   "cmp.Or(retried.replicationErr)",
		test: "core/internal/transport/TestMissingReplicasFailOnlyTheCallsThatNeedThem",
	},
	{
		rule: "A call that is repeated to identify the server needs its own acknowledgment from the replicas.",
		file: "core/internal/transport/identify.go",
		from: "resp.replicationErr, repeated.replicationErr)",
		to:   "resp.replicationErr)",
		test: "core/internal/transport/TestRepeatedCallNeedsItsOwnReplicas",
	},
	{
		rule: "An extension counts only once MinReplicas replicas have acknowledged it.",
		file: "core/engine/extension.go",
		from: "a.ctx, Replicate: true",
		to:   "a.ctx",
		test: "tests/virtual/TestExtensionWithoutEnoughReplicasDoesNotCount",
	},
})
