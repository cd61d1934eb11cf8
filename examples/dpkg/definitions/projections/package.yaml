# The state of every package according to dpkg's log. Only the status lines have results. The other
# lines say what dpkg began to do.
name: package
match: {category: package}
init: {status: not-installed}
when:
  StatusChanged: >-
    {'status': event.data.status,
     'version': event.data.?installed_version.orValue(null),
     'time': event.data.time}
