cluster: prod
controllers:
  - 10.240.0.10
  - {address: 10.240.0.11, server: {flags: {peer-crl-file: /etc/muster/peer.crl}}}
  - 10.240.0.12
server:
  flags:
    client-crl-file: client.crl
    peer-crl-file: /root/peer.crl
