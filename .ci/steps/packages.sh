# shellcheck shell=bash
# Installs and runs the Debian package, the image and the archive. For changes to deploy/ or to the build.

prepare() {
    is_root || skip_step 'the whole step' 'installing a package takes root'
    require_program curl curl
    require_program ip iproute2
    require_program musl-gcc musl-tools
    require_program podman podman
    require_program runc runc
    require_program systemd-nspawn systemd-container
    install_python_program cyclonedx-python-lib 11.14.0 '[json-validation]'
    # The dev profile compiles quickly. Without debug assertions, it has the same code as a published binary.
    CARGO_TARGET_DIR=$TOOLS/static CARGO_PROFILE_DEV_DEBUG_ASSERTIONS=false CARGO_INCREMENTAL=0 \
        scripts/package.py --profile dev --out "$TOOLS/packages"
}

check() {
    "$TOOLS/cyclonedx-python-lib/bin/python" - "$TOOLS"/packages/*.cdx.json <<'PYTHON'
import sys
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
for path in sys.argv[1:]:
    if wrong := JsonStrictValidator(SchemaVersion.V1_6).validate_str(open(path).read()):
        sys.exit(f"{path}: {wrong}")
PYTHON
    scripts/try-packages.sh "$TOOLS/packages"
}
