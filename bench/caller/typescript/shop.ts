export const pageIndex = "by_region";
export const pageRows = 20;

/** The state of an order in a read model. */
export interface Row {
  key: string;
  region: string;
  items: number;
  total: number;
}

function isEqual(a: Row, b: Row): boolean {
  return a.key === b.key && a.region === b.region && a.items === b.items && a.total === b.total;
}

export function checkPage(got: Row[], want: Row[]): void {
  if (got.length !== want.length || !got.every((row, i) => isEqual(row, want[i]))) {
    throw new Error(`the page is ${JSON.stringify(got)} instead of ${JSON.stringify(want)}`);
  }
}
