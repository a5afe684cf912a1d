import { RucheError } from '../../../base/index.ts';
import type { Assignments, Fence } from '../../../rpc/index.ts';
import { type AssignmentContent, contentParts, halved } from './chunks.ts';

interface Underway {
  readonly kind: Assignments['kind'];
  readonly fence: Fence;
  readonly appliesTo: Fence | undefined;
  readonly set: number | undefined;
  readonly parts: AssignmentContent[];
  sent: number;
}

/** One set of assignments on its way to an agent, part by part, so that neither side is held up by a large one. */
export class AssignmentQueue {
  readonly #send: (assignments: Assignments) => void;
  readonly #partTasks: number | undefined;
  #underway: Underway | undefined;

  /** `send` may refuse a message as too large. `partTasks`: tasks of one message. */
  constructor(send: (assignments: Assignments) => void, partTasks?: number) {
    this.#send = send;
    this.#partTasks = partTasks;
  }

  get isEmpty(): boolean {
    return this.#underway === undefined;
  }

  /** Everything, in place of what may be under way. The first part goes out at once. `set`: its number in the session. */
  sendComplete(content: AssignmentContent, fence: Fence, set: number): void {
    this.#underway = { kind: 'complete', fence, appliesTo: undefined, set, parts: this.#partsOf(content), sent: 0 };
    this.sendNext();
  }

  /** A change of what was sent before; to be called when that has gone out whole. The first part goes out at once. */
  sendIncrement(content: AssignmentContent, fence: Fence, appliesTo: Fence): void {
    this.#underway = { kind: 'incremental', fence, appliesTo, set: undefined, parts: this.#partsOf(content), sent: 0 };
    this.sendNext();
  }

  /** Sends the next part, if there is one. Throws what `send` throws when even the smallest is too large. */
  sendNext(): void {
    const underway = this.#underway;
    for (
      let part = underway?.parts.shift();
      underway !== undefined && part !== undefined;
      part = underway.parts.shift()
    ) {
      try {
        this.#send(message(underway, part));
        underway.sent += 1;
        if (underway.parts.length === 0) this.#underway = undefined;
        return;
      } catch (error) {
        const halves = isTooLarge(error) ? halved(part) : undefined;
        if (halves === undefined) throw error;
        underway.parts.unshift(...halves);
      }
    }
  }

  #partsOf(content: AssignmentContent): AssignmentContent[] {
    return contentParts(content, this.#partTasks);
  }
}

function message({ kind, fence, appliesTo, set, parts, sent }: Underway, content: AssignmentContent): Assignments {
  const isLast = parts.length === 0;
  if (kind === 'complete') {
    const isAlone = isLast && sent === 0;
    const number = set === undefined ? {} : { set };
    return { ...content, kind, fence, ...number, ...(isAlone ? {} : { part: { number: sent + 1, isLast } }) };
  }
  // All but the last leave the agent where it is: who has only some of a change has not got there yet.
  const reached = isLast || appliesTo === undefined ? fence : appliesTo;
  return { ...content, kind, fence: reached, ...(appliesTo === undefined ? {} : { appliesTo }) };
}

function isTooLarge(error: unknown): boolean {
  return error instanceof RucheError && error.code === 'message-too-large';
}
