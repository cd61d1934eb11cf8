package admin

var ProfileProcessor = profileProcessor
