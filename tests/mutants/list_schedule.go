package main

var scheduleMutants = breaking("a-scheduled-run-starts-once", []mutant{
	{
		rule: "A replica stops trying before the winner's hold can end.",
		file: "schedule/schedule.go",
		from: "due.Add(minHold / 2)",
		to:   "due.Add(minHold * 3 / 4)",
		test: "tests/virtual/TestEachTickRunsOnce",
	},
	{
		rule: "A replica that was paused does not use a grant after its deadline.",
		file: "schedule/run.go",
		from: "now.After(r.deadline) || now.Round(0).After(r.deadline)",
		to:   "false",
		test: "tests/virtual/TestClaimRefusesAGrantAfterItsDeadline",
	},
	{
		rule: "A loser stops while the job is running, so that a later loss of data cannot repeat it.",
		file: "schedule/run.go",
		from: "go r.announce(lease)",
		to:   "_ = r.announce",
		test: "tests/virtual/TestEachTickRunsOnce",
	},
	{
		rule: "A loser looks for the winner in its grace period too.",
		file: "schedule/run.go",
		from: "r.identifyHolder(ctx) == thisRun",
		to:   "false",
		test: "tests/virtual/TestLoserStopsInItsGracePeriod",
	},
	{
		rule: "The record of an earlier winner does not make a stray grant look like a run.",
		file: "schedule/lua/holder.lua",
		from: "winner and (holder == winner or holder == RELEASED_BY .. winner)",
		to:   "winner",
		test: "tests/virtual/TestClaimWaitsOutAStrayGrant",
	},
	{
		rule: "A hold on a minority of the nodes is not taken for the winner's.",
		file: "schedule/winner.go",
		from: "votes[reply] == r.resource.Quorum()",
		to:   "reply == 1",
		test: "tests/virtual/TestClaimIgnoresAHoldOnAMinority",
	},
	{
		rule: "A replica that gives up does not report that another has the run.",
		file: "schedule/run.go",
		from: "errors.New(err.Error())",
		to:   "err",
		test: "tests/virtual/TestOnceReportsARunThatItGivesUp",
	},
})
