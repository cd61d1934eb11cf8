name: Bug report
description: Report wrong behaviour of a node, the CLI or a client
body:
- type: markdown
  attributes:
    value: |
      Issues are public, so include no tokens, secrets or personal data. Report a vulnerability privately, as `SECURITY.md` describes.
- type: textarea
  id: behaviour
  attributes:
    label: What happened, and what did you expect?
    description: Include the error message, and the commands or code that reproduce it.
  validations:
    required: true
- type: input
  id: versions
  attributes:
    label: Versions
    description: The output of `cairn --version` and `cairn-node -version`, your client's language and version, and the operating system.
  validations:
    required: true
- type: textarea
  id: report
  attributes:
    label: Cluster report
    description: >-
      Run `cairn cluster report` while the problem is occurring, and attach the zip file. It has the status, settings, metrics and profiles
      of all nodes, but no secrets, tokens, event data or log lines. Review it first, because it contains addresses, file paths, and the
      names of nodes, projections, consumer groups and tokens.
- type: textarea
  id: logs
  attributes:
    label: Log lines
    description: What the nodes logged around that time. If a node does not start, also include the output of `cairn check`.
    render: text
