/** Tells the user when a release affects visitors. */
import { type DaemonAddress, demultiplex, streamTransport } from '../../../client/index.ts';
import { commandOf, type DeploymentStatus } from '../../../contract/index.ts';
import { printable } from '../output.ts';

type Entry = DeploymentStatus['Services'][number];

/** A service that stops first has no task for a moment in every good release. In milliseconds. */
const NORMAL_GAP_MS = 3_000;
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

/** Announces once for each service that it is down, and once that it responds with errors. */
export class VisitorNotice {
  readonly #announce: (line: string) => void;
  readonly #readLastLine: ReadLastLine;
  readonly #announced = new Set<string>();
  readonly #timers = new Map<string, NodeJS.Timeout>();
  #affected: readonly Entry[] = [];
  #wayOut: string | undefined;

  constructor(announce: (line: string) => void, readLastLine: ReadLastLine) {
    this.#announce = announce;
    this.#readLastLine = readLastLine;
  }

  update(stack: string, status: DeploymentStatus): void {
    const { Services } = status;
    this.#affected = Services.filter(({ IsDown, HasErrors }) => IsDown || HasErrors);
    this.#wayOut = describeWayOut(stack, status);
    for (const [name, timer] of this.#timers) {
      if (this.#find(name) !== undefined) continue;
      clearTimeout(timer);
      this.#timers.delete(name);
    }
    for (const { Name, HasErrors } of this.#affected) {
      if (HasErrors) void this.#show(Name);
      else if (!this.#timers.has(Name))
        this.#timers.set(Name, setTimeout(() => void this.#show(Name), NORMAL_GAP_MS).unref());
    }
  }

  close(): void {
    this.#affected = [];
    for (const timer of this.#timers.values()) clearTimeout(timer);
  }

  #find(name: string): Entry | undefined {
    return this.#affected.find(({ Name }) => Name === name);
  }

  async #show(name: string): Promise<void> {
    const entry = this.#find(name);
    if (entry === undefined) return;
    const { HasErrors, Message = 'it has no task yet', TaskID } = entry;
    const key = `${name} ${HasErrors ?? false}`;
    if (this.#announced.has(key)) return;
    this.#announced.add(key);
    const effect = HasErrors ? `Visitors of ${name} get errors` : `Visitors of ${name} are not being served`;
    this.#announce(printable(`${effect}: ${Message}`));
    const line = TaskID === undefined ? undefined : await this.#readLastLine(TaskID);
    if (this.#find(name) === undefined) return;
    if (line !== undefined) this.#announce(printable(`  Its last log line:  ${line}`));
    if (HasErrors && this.#wayOut !== undefined) this.#announce(this.#wayOut);
  }
}

/** A rollback may replace a deployment that has errors. */
function describeWayOut(stack: string, { Revision }: DeploymentStatus): string | undefined {
  const { RollbackTo, RollbackNeedsData } = Revision;
  if (RollbackTo === undefined || RollbackNeedsData) return undefined;
  return `  To roll back now:   ${commandOf({ Kind: 'roll-back-stack', Stack: stack, Revision: RollbackTo })}`;
}
