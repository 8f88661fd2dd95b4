name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  soak:
    uses: ./.github/workflows/soak.yaml
  build:
    strategy:
      matrix:
        include:
          - { machine: x86_64, runner: ubuntu-24.04 }
          - { machine: aarch64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: e2e/releases/check-tag "$GITHUB_REF_NAME"
      - uses: mamba-org/setup-micromamba@v2
      - run: e2e/release "$RUNNER_TEMP/dist"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.machine }}
          path: ${{ runner.temp }}/dist
  publish:
    needs: [build, soak]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          path: ${{ runner.temp }}/dist
      - run: e2e/releases/publish "$GITHUB_REF_NAME" "$RUNNER_TEMP/dist"
        env:
          GH_TOKEN: ${{ github.token }}
