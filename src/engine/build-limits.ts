/** The CPU weight of a build step. A container has 1,024 by default, so a build gets a tenth of what a busy task gets. */
export const BUILD_CPU_SHARES = 102;

/** What the builds on a node may use, in bytes. */
export interface BuildLimits {
  readonly cacheBytes: number;
  /** The limit for the steps of the builds that do not set their own. */
  readonly memoryBytes: number;
}
