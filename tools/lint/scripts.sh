#!/bin/sh
# Lints Python, JavaScript, TypeScript, shell scripts and workflows, and checks the types of Python and
# JavaScript but for tests. The files in unchecked.txt are exempt. A tool that is absent is left
# out: "make ci" has asked tools/needs for it before.
set -eu
cd -- "$(dirname -- "$0")/../.."
tools=tools/lint

files() { # pattern of names
	find . -type d \( -name node_modules -o -name dist -o -name target -o -name '.?*' -o -path ./bin -o -path ./build \) -prune -o -type f -print |
		cut -c3- | grep -E "$1" | grep -vxFf $tools/unchecked.txt || true
}

sources() {
	files "$1" | grep -vE '(^|/)(e2e|tests?|testdata)/|(^|/)test_|(^|/)conftest\.py$|[._]test\.' || true
}

failed=0
check() { # thing of internal/testing/need, files, command
	thing=$1 names=$2
	shift 2
	if [ -n "$names" ] && "${GO:-go}" run ./tools/needs "$thing"; then
		printf '%s\n' "$names" | tr '\n' '\0' | xargs -0 "$@" || failed=1
	fi
}

python='\.py$' javascript='\.[cm]?js$'
check ruff "$(files "$python")" bin/_python-lint/bin/ruff check --quiet --no-cache
check mypy "$(sources "$python")" bin/_python-lint/bin/mypy --strict --follow-imports=silent --cache-dir=.lint-cache/mypy
check python3 bindings/python/stardust python3 $tools/docstrings.py
check eslint "$(files '\.[cm]?[jt]s$')" $tools/node_modules/.bin/eslint --config $tools/eslint.config.js
check tsc "$(sources "$javascript")" $tools/types.sh
check shellcheck "$(echo .ci/run && files '\.sh$')" shellcheck
check actionlint "$(ls .github/workflows/*.yml)" bin/actionlint
exit $failed
