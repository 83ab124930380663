package goredis

// ReloadSlotMap is what Refresh runs in the background.
var ReloadSlotMap = (*Scripter).reloadSlotMap
