package main

var fenceMutants = []mutant{
	// Package fence.
	{
		rule: "A fence refuses a token that is lower than the stored one.",
		file: "fence/mysql.go",
		from: "if storedToken > lock.token {",
		to:   "if storedToken < 0 {",
		test: "fence/TestMySQLComparesTheTokenWithTheStoredOne",
	},
	{
		rule: "A fence in PostgreSQL fails unless it has stored the token.",
		file: "fence/postgres.go",
		from: "if affected == 0 {",
		to:   "if affected < 0 {",
		test: "fence/TestPostgresRefusesATokenThatItHasNotStored",
	},
	{
		rule: "A fence locks the rows of LockAll's members in the order of their names.",
		file: "fence/fence.go",
		from: "cmp.Compare(a.name, b.name)",
		to:   "cmp.Compare(a.name, a.name)",
		test: "fence/TestMembersArePresentedInTheOrderOfTheirNames",
	},
	{
		rule: "A fence that fails rolls the transaction back.",
		file: "fence/fence.go",
		from: "_ = rollback()",
		to:   "",
		test: "fence/TestEveryFailedStatementRollsBack",
	},
	{
		rule: "A fence in MySQL refuses a snapshot that misses a commit under the lock.",
		file: "fence/mysql.go",
		from: "if affected == 0 {",
		to:   "if affected < 0 {",
		test: "fence/TestMySQLRefusesAnOldSnapshot",
	},
	{
		rule: "A fence's statements end with the caller's context.",
		file: "fence/fence.go",
		from: "tx.ExecContext(ctx, query",
		to:   "tx.ExecContext(context.WithoutCancel(ctx), query",
		test: "fence/TestEveryStatementEndsWithTheCallersContext",
	},
	{
		rule: "A rollback that fails does not hide the fence's own error.",
		file: "fence/fence.go",
		from: "_ = rollback()",
		to:   "err = cmp.Or(rollback(), err)",
		test: "fence/TestFailedRollbackDoesNotHideAStaleToken",
	},
	{
		rule: "A fence in MySQL fails if its query fails after the first row.",
		file: "fence/mysql.go",
		from: "return token, uses, rows.Err()",
		to:   "return token, uses, nil",
		test: "fence/TestMySQLReportsAnErrorAmongTheRows",
	},
}
