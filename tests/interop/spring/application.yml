shop:
  name: "[not, a, list]"
  hosts: [a, "b,c", " d=é\\", "", 3, 4, 5, 6, 7, 8, 9, 10]
  allowed-origins: ["https://example.org"]
  none: []
  grid: [[1, 2], [3]]
  routes:
    - path: /cart
      max-retries: 3
      methods: [GET, POST]
      labels: {team: shop}
    - path: /
