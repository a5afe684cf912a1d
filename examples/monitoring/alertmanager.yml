route:
  receiver: team
  group_by: [alertname]
receivers:
  # Add email_configs, slack_configs or webhook_configs to be notified.
  - name: team
