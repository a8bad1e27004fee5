name: Bug report
description: Skep does something wrong.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        **This report is public.** Remove join tokens, unlock keys, backup keys, passwords and other secrets from everything that you paste. The output below also shows host names and addresses.

        Do not report a vulnerability here. Use **Report a vulnerability** on the Security tab.
  - type: textarea
    id: problem
    attributes:
      label: What happened?
      description: Give the commands that you ran, their output, and what you expected.
    validations:
      required: true
  - type: textarea
    id: status
    attributes:
      label: Output of skep status
      description: Run `skep status` on a manager. If it fails, paste the error.
      render: text
    validations:
      required: true
  - type: textarea
    id: doctor
    attributes:
      label: Output of skep doctor
      description: Run `skep doctor --all` on a manager. If that fails, run `skep doctor` on the node that has the problem.
      render: text
    validations:
      required: true
  - type: textarea
    id: versions
    attributes:
      label: Versions
      description: Run `skep --version`, `docker version` and `uname -rm`, and name your distribution.
      render: text
    validations:
      required: true
  - type: textarea
    id: log
    attributes:
      label: Log of skepd
      description: Run `journalctl --unit skepd --lines 200` on the node that has the problem.
      render: text
  - type: checkboxes
    id: secrets
    attributes:
      label: Secrets
      options:
        - label: I have removed all tokens, keys and passwords from this report.
          required: true
