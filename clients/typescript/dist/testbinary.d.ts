/** Returns the program that test helpers run. `CAIRN_BIN` names the binary or its directory; without it, the PATH is searched. */
export declare function cairnBinary(): Promise<string>;
