name: Release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  publish:
    needs: ci
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: write # to create the release
    steps:
    - uses: actions/checkout@v7
      with:
        persist-credentials: false
    - uses: actions/setup-go@v7
      with:
        go-version-file: go.mod # 'make dist' downloads the patch release that the Dockerfile pins
    - name: Check that the tag names the version of the sources
      run: |
        version=$(scripts/version.sh)
        if [ "v${version%%+*}" != "$GITHUB_REF_NAME" ]; then
          echo "the tag is $GITHUB_REF_NAME, but the sources have the version $version" >&2
          exit 1
        fi
    - run: make dist
    - name: Publish the packages and their checksums
      env:
        GH_TOKEN: ${{ github.token }}
      run: |
        gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --title "Cairn ${GITHUB_REF_NAME#v}" \
          --notes "Read [the changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md) before you upgrade."
