package event

// MetaDecidedOn is the metadata field in which a decision records its selection: an object with "streams", "query" or
// both, or with "row", which has "projection" and "key". It needs no position, because the conditions of the decision's
// append guarantee that the selection was unchanged until that append.
const MetaDecidedOn = "decided_on"
