cluster: prod
controllers: [10.0.0.1]
backup: {to: /mnt/backups, minFreePercent: 0, keepDaily: 0, keepMonthly: 0}
