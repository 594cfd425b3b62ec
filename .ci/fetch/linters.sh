# The programs of .ci/lint.mjs. Each function leaves its program on PATH.
biome_version=2.6.13
shellcheck_version=0.11.0
actionlint_version=1.7.12
biome_folder=$cache/biome-$biome_version
ruff_folder=$cache/ruff-$ruff_version
shellcheck_folder=$cache/shellcheck-$shellcheck_version
actionlint_folder=$cache/actionlint-$actionlint_version

# from_conda_forge FOLDER PACKAGE
from_conda_forge() {
  has micromamba && timeout -k 10 180 micromamba create -y -q -p "$1" --override-channels -c conda-forge "$2"
}

fetch_biome() {
  PATH=$biome_folder/node_modules/.bin:$PATH
  [[ -x $biome_folder/node_modules/.bin/biome ]] || npm_into "$biome_folder" "@biomejs/biome@$biome_version"
}

fetch_ruff() {
  PATH=$ruff_folder/bin:$PATH
  [[ -x $ruff_folder/bin/ruff ]] && return
  python3 -m venv "$ruff_folder" && timeout 300 "$ruff_folder/bin/pip" install -q "ruff==$ruff_version"
}

# Without micromamba, this uses the system's ShellCheck, which only root can install.
fetch_shellcheck() {
  PATH=$shellcheck_folder/bin:$PATH
  [[ -x $shellcheck_folder/bin/shellcheck ]] ||
    from_conda_forge "$shellcheck_folder" "shellcheck=$shellcheck_version" || has shellcheck ||
    fetch_programs shellcheck
}

fetch_actionlint() {
  PATH=$actionlint_folder/bin:$PATH
  [[ -x $actionlint_folder/bin/actionlint ]] ||
    from_conda_forge "$actionlint_folder" "actionlint=$actionlint_version" ||
    GOBIN=$actionlint_folder/bin timeout -k 10 420 \
      go install "github.com/rhysd/actionlint/cmd/actionlint@v$actionlint_version"
}
