cluster: "pr/od"
controllers:
  - {name: "con/troller", address: 10.240.0.10}
  - {name: "con troller", address: 10.240.0.11}
  - {name: "$(reboot)", address: 10.240.0.12}
  - {name: "line\nbreak", address: 10.240.0.13}
  - {name: contrôleur, address: 10.240.0.14}
  - {name: Upper, address: 10.240.0.15}
  - {name: -dash, address: 10.240.0.16}
  - {name: "a..b", address: 10.240.0.17}
  - {name: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa, address: 10.240.0.18}
