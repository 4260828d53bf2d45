package replica

const MinRecordsToAppend = minRecordsToAppend
