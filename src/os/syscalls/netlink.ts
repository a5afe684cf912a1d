import { closeSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import type { ApplyOptions } from './netlink-operations.ts';
import type { NetlinkRequest } from './netlink-requests.ts';
import type { RecordedTable, Recording } from './nftables.ts';
import { abandonThread, callOnThread } from './thread.ts';

/** Requests take milliseconds, and a batch of thousands takes a second, so a thread that takes this long is stuck. */
const HANG_TIMEOUT_MS = 30_000;

const LINK_UP_TIMEOUT_MS = 2_000;
const LINK_UP_POLL_MS = 5;

/**
 * Changes links, addresses, routes and tables without starting a process. The calls block in the kernel, so a thread makes them,
 * one call after the other. Namespaces are identified as in `NetlinkRequest`.
 */
export interface Netlink {
  /** Applies the requests in order. Rejects with the first failure, or if the namespace does not exist. */
  apply(namespace: string, requests: readonly NetlinkRequest[], options?: ApplyOptions): Promise<void>;
  /** Waits for up to two seconds until those of the links that exist are up. Rejects if the namespace does not exist. */
  waitUntilUp(namespace: string, links: readonly string[]): Promise<void>;
  /**
   * Gives each of these namespaces an ID (nsid) on the host if it has none, and returns their names by ID. Omits those
   * that do not exist. The host receives the events only of namespaces that have an ID.
   */
  assignNamespaceIds(names: readonly string[]): Promise<ReadonlyMap<number, string>>;
  /**
   * Records an nftables table, which must have no sets. `create` gets the path of an empty namespace that no container can
   * reach, and creates the table there.
   */
  recordTable(create: (namespacePath: string) => Promise<unknown>): Promise<Recording>;
  /** Creates or replaces a recorded table in a named namespace, in one transaction. */
  replayTable(namespace: string, table: RecordedTable): Promise<void>;
}

/** @param hostPath The path of the host's namespace. */
export function kernelNetlink(hostPath = '/proc/self/ns/net'): Netlink {
  return {
    async apply(namespace, requests, options = {}) {
      const failure = await withDeadline(
        callOnThread('netlink', 'applyRequests', hostPath, namespace, requests, options),
      );
      if (failure !== undefined) throw new Error(namespace === '' ? failure : `in namespace ${namespace}: ${failure}`);
    },
    async waitUntilUp(namespace, links) {
      const deadline = performance.now() + LINK_UP_TIMEOUT_MS;
      // Since Linux 6.8, querying a link refreshes its operational state, so the first query is usually enough.
      const query = (names: readonly string[]) =>
        withDeadline(callOnThread('netlink', 'linksNotUp', hostPath, namespace, names));
      let pending = await query(links);
      while (pending.length > 0 && performance.now() < deadline) {
        await delay(LINK_UP_POLL_MS);
        pending = await query(pending);
      }
    },
    assignNamespaceIds: (names) => withDeadline(callOnThread('netlink', 'assignNamespaceIds', hostPath, names)),
    async recordTable(create) {
      using files = new DisposableStack();
      const scratch = files.adopt(await withDeadline(callOnThread('netlink', 'openScratchNamespace')), closeSync);
      const path = `/proc/${process.pid}/fd/${scratch}`;
      await create(path);
      return await withDeadline(callOnThread('netlink', 'recordTable', path));
    },
    replayTable: (namespace, table) => withDeadline(callOnThread('netlink', 'replayTable', namespace, table)),
  };
}

/**
 * Deleting a link blocks for as long as the kernel has a reference to it, which after a kernel bug is forever. A new
 * thread then takes over, so that other links can still be changed.
 */
function withDeadline<Result>(call: Promise<Result>): Promise<Result> {
  const { promise: expired, reject } = Promise.withResolvers<never>();
  const timer = setTimeout(() => {
    abandonThread('netlink');
    reject(new Error(`the kernel did not respond to a netlink request within ${HANG_TIMEOUT_MS / 1_000} seconds`));
  }, HANG_TIMEOUT_MS);
  return Promise.race([call, expired]).finally(() => clearTimeout(timer));
}
