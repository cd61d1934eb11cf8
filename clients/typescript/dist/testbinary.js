/** Returns the program that test helpers run. `CAIRN_BIN` names the binary or its directory; without it, the PATH is searched. */
export async function cairnBinary() {
    const path = process.env["CAIRN_BIN"];
    if (!path)
        return "cairn";
    const module = ["node", "fs/promises"].join(":"); // hides the import from browser bundlers
    const { stat } = await import(/* webpackIgnore: true */ /* @vite-ignore */ module);
    const found = await stat(path).catch(() => undefined); // a wrong path is reported later, when the program fails to start
    return found?.isDirectory() ? `${path}/cairn` : path;
}
