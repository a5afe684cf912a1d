import type { SweepNode } from './node.ts';

/** The cost of one unit of work at one size. */
export interface Point {
  /** The operation and its unit, such as `update, per task`. Points with the same series form one line in the plot. */
  readonly series: string;
  readonly size: number;
  /** CPU time per unit, in milliseconds. */
  readonly cpuMs: number;
}

/** A quantity that the sweep varies. To add one, write a module in `dimensions/` and list it in `cases/sweep.ts`. */
export interface Dimension {
  /** The name on the command line. */
  readonly name: string;
  /** What the size counts. This is the title of the dimension's panel in the plot. */
  readonly title: string;
  /** The default sizes, in ascending order. They span a factor of at least ten. */
  readonly sizes: readonly number[];
  /** The sizes for `--quick`. */
  readonly quickSizes: readonly number[];
  /**
   * Measures each size in ascending order. The node is new, and the caller removes it afterward with everything on it.
   * Warm up the daemon before the first size, because code that is not yet compiled would inflate its cost.
   */
  run(node: SweepNode, sizes: readonly number[]): AsyncIterable<Point>;
}
