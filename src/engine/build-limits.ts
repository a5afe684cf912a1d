/** The CPU weight of a build step. A container has 1,024 by default, so a build gets a tenth of what a busy task gets. */
export const BUILD_CPU_SHARES = 102;

/** What the builds on a node may use, in bytes. */
export interface BuildLimits {
  readonly cacheBytes: number;
  /** The limit for the steps of all builds. */
  readonly memoryBytes: number;
}

/** Returns the memory limit of a build step in bytes. A build's `--memory` can lower the node's limit, but not raise it. */
export function stepMemoryBytes(requestedBytes: number, nodeBytes: number): number {
  return requestedBytes > 0 ? Math.min(requestedBytes, nodeBytes) : nodeBytes;
}
