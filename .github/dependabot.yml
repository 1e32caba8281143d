version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /tools, /deploy/dist, /tests/peers, /tests/postgres, /tests/redis]
    schedule: {interval: monthly}
    groups:
      modules: {patterns: ["*"]}
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/prepare]
    schedule: {interval: monthly}
    groups:
      actions: {patterns: ["*"]}
