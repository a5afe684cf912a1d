/** Tells the user when a release affects visitors. */
import { type DaemonAddress, demultiplex, streamTransport } from '../../../client/index.ts';
import { commandOf, type DeploymentStatus } from '../../../contract/index.ts';
import { printable } from '../output.ts';

type Entry = DeploymentStatus['Services'][number];

/** A service that stops first has no task for a moment in every good release. In milliseconds. */
const NORMAL_GAP_MS = 3_000;
/** By default, the proxy lets a request wait for 30 seconds, so the user can still prevent failures. In milliseconds. */
const LONG_GAP_MS = 20_000;
const LOG_TIMEOUT_MS = 2_000;
const MAX_LINE_CHARACTERS = 200;

export type ReadLastLine = (taskId: string) => Promise<string | undefined>;

/** Resolves with `undefined` if the task has no log, or if that cannot be read. The result of a failure reports why. */
export async function readLastLogLine(daemon: DaemonAddress, taskId: string): Promise<string | undefined> {
  const path = `/tasks/${encodeURIComponent(taskId)}/logs?stdout=1&stderr=1&tail=1`;
  try {
    const { contentType, chunks } = await streamTransport(daemon).open(path, AbortSignal.timeout(LOG_TIMEOUT_MS));
    const frames = await Array.fromAsync(demultiplex(chunks, !contentType?.includes('multiplexed')));
    const line = Buffer.concat(frames.map(({ bytes }) => bytes))
      .toString()
      .trim();
    return line.slice(0, MAX_LINE_CHARACTERS) || undefined;
  } catch {
    return undefined;
  }
}

/** What visitors get: no task for longer than usual, no task for so long that their requests are about to fail, or errors. */
type Effect = 'gap' | 'long-gap' | 'errors';

const PHRASES: Readonly<Record<Effect, string>> = {
  gap: 'are not being served',
  'long-gap': 'are still not being served',
  errors: 'get errors',
};

/** Announces each effect once for each service. Errors that remain after a rollback are announced again. */
export class VisitorNotice {
  readonly #announce: (line: string) => void;
  readonly #readLastLine: ReadLastLine;
  readonly #announced = new Set<string>();
  readonly #timers = new Map<string, readonly NodeJS.Timeout[]>();
  #affected: readonly Entry[] = [];
  #isRollback = false;
  #waysOut: WaysOut = {};

  constructor(announce: (line: string) => void, readLastLine: ReadLastLine) {
    this.#announce = announce;
    this.#readLastLine = readLastLine;
  }

  update(stack: string, status: DeploymentStatus): void {
    this.#affected = status.Services.filter(({ IsDown, HasErrors }) => IsDown || HasErrors);
    this.#isRollback = status.Rollback.length > 0;
    this.#waysOut = findWaysOut(stack, status);
    for (const [name, timers] of this.#timers) {
      if (this.#find(name)?.IsDown) continue;
      for (const timer of timers) clearTimeout(timer);
      this.#timers.delete(name);
    }
    for (const { Name, HasErrors } of this.#affected) {
      const showAfter = (effect: Effect, ms: number) => setTimeout(() => void this.#show(Name, effect), ms).unref();
      if (HasErrors) void this.#show(Name, 'errors');
      else if (!this.#timers.has(Name))
        this.#timers.set(Name, [showAfter('gap', NORMAL_GAP_MS), showAfter('long-gap', LONG_GAP_MS)]);
    }
  }

  close(): void {
    this.#affected = [];
    for (const timer of [...this.#timers.values()].flat()) clearTimeout(timer);
  }

  #find(name: string): Entry | undefined {
    return this.#affected.find(({ Name }) => Name === name);
  }

  async #show(name: string, effect: Effect): Promise<void> {
    const entry = this.#find(name);
    if (entry === undefined) return;
    const { Message = 'it has no task yet', TaskID } = entry;
    const key = `${name} ${effect} ${this.#isRollback}`;
    if (this.#announced.has(key)) return;
    this.#announced.add(key);
    this.#announce(printable(`Visitors of ${name} ${PHRASES[effect]}: ${Message}`));
    const line = TaskID === undefined ? undefined : await this.#readLastLine(TaskID);
    if (this.#find(name) === undefined) return;
    if (line !== undefined) this.#announce(printable(`  Its last log line:  ${line}`));
    const wayOut = this.#waysOut[effect];
    if (wayOut !== undefined) this.#announce(`  To roll back now:   ${wayOut}`);
  }
}

/** The command that ends each effect at once. */
type WaysOut = Partial<Record<Effect, string>>;

/** A rollback may replace a deployment that has errors. One that is only waiting for a task has to be canceled. */
function findWaysOut(stack: string, { Revision, Rollback }: DeploymentStatus): WaysOut {
  const { RollbackTo, RollbackNeedsData } = Revision;
  if (RollbackTo === undefined || RollbackNeedsData || Rollback.length > 0) return {};
  return {
    errors: commandOf({ Kind: 'roll-back-stack', Stack: stack, Revision: RollbackTo }),
    'long-gap': commandOf({ Kind: 'cancel-deployment', Stack: stack }),
  };
}
