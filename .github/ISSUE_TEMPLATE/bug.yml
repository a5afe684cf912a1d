name: Bug report
description: Ruche fails, or it does not do what its documentation says.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: Report a vulnerability privately, as SECURITY.md describes. Remove tokens, keys and secrets from everything that you paste.
  - type: textarea
    attributes:
      label: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    attributes:
      label: Steps to reproduce
      description: Include the commands and the smallest Compose file that shows the problem.
    validations:
      required: true
  - type: textarea
    attributes:
      label: Environment
      description: The Linux distribution, and the output of `ruche version`, `ruche status` and `sudo ruche doctor`.
      render: text
    validations:
      required: true
  - type: textarea
    attributes:
      label: Report
      description: Run `sudo ruche doctor --report` on the affected nodes and on a manager. Read the archives, and attach them.
