module github.com/redlatch/redlatch

go 1.27.0
