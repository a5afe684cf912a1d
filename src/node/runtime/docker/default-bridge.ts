/**
 * Separates the tasks without networks from the other containers on a Docker Engine's default bridge. The rules recognize
 * a task by its MAC address, which is known before its container starts. See docs/design/access-control.md#how-stacks-are-kept-apart.
 */
import { hash } from 'node:crypto';
import type { TaskId } from '../../../model/index.ts';
import { DOCKER_TABLE, type RunWithInput } from '../../../network/index.ts';

/** Docker generates only locally administered addresses, so none of them has this prefix. */
const MAC_PREFIX = '00:52';
const IS_TASK = `& ff:ff:00:00:00:00 == ${MAC_PREFIX}:00:00:00:00`;

export function isolatedMacAddress(taskId: TaskId): string {
  return MAC_PREFIX + hash('sha256', taskId).slice(0, 8).replaceAll(/../g, ':$&');
}

export class DefaultBridgeFilter {
  readonly #run: RunWithInput;
  #applying: Promise<unknown> | undefined;
  #hasFailed = false;

  constructor(run: RunWithInput) {
    this.#run = run;
  }

  /** Whether the last call of `apply` failed. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /** Creates or repairs the rules. Tasks that start together share one call of nft. */
  async apply(): Promise<void> {
    this.#applying ??= this.#nft([
      `add table ${DOCKER_TABLE}`,
      `add chain ${DOCKER_TABLE} forward { type filter hook forward priority filter; }`,
      `flush chain ${DOCKER_TABLE} forward`,
      `add rule ${DOCKER_TABLE} forward iifname "veth*" oifname "veth*" ether saddr ${IS_TASK} drop`,
      `add rule ${DOCKER_TABLE} forward iifname "veth*" oifname "veth*" ether daddr ${IS_TASK} drop`,
    ]).finally(() => {
      this.#applying = undefined;
    });
    try {
      await this.#applying;
      this.#hasFailed = false;
    } catch (error) {
      this.#hasFailed = true;
      throw error;
    }
  }

  async remove(): Promise<void> {
    // Deleting a missing table fails, and adding an existing one has no effect.
    await this.#nft([`add table ${DOCKER_TABLE}`, `delete table ${DOCKER_TABLE}`]);
  }

  #nft(commands: readonly string[]): Promise<unknown> {
    return this.#run(['nft', '-f', '-'], `${commands.join('\n')}\n`);
  }
}
