import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { assert, type Random } from '../../../src/base/index.ts';
import type { MemberId } from '../../../src/raft/configuration.ts';
import type { MemberChange } from '../../../src/raft/membership.ts';
import type { Message } from '../../../src/raft/messages.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { Cluster } from './cluster.ts';
import type { RaftClass } from './simulated-member.ts';

/**
 * Runs a scenario script and returns it with a fresh transcript. Each command line is followed by `>` lines that show
 * its results. A scenario passes if its text is unchanged.
 *
 * Commands:
 * - `start IDS [SETTING=N ...]` creates a cluster, and `spare IDS` adds hosts that can join.
 * - `wait TICKS` ticks all members, `tick ID TICKS` ticks one, and `elect ID` ticks one until it is the leader.
 * - `propose ID COMMANDS`, `read IDS`, `members ID OTHER=voter|learner|none ...`, `transfer ID [TO]` and `snapshot ID
 *   [RETAINED]` are client requests.
 * - `crash ID [COMPLETED_WRITES]` and `restart IDS` stop and start members.
 * - `slow IDS` suspends disk writes, `write ID [COUNT]` completes some and stores pending snapshot chunks, and `fast
 *   IDS` resumes.
 * - `cut IDS | IDS` partitions in both directions, `cut IDS → IDS` in one, and `heal` removes all partitions.
 * - `hold` suspends delivery, `pass A→B ...` delivers those messages but not their responses, and `deliver` resumes.
 * - `lose [A→B ...]`, `double` and `reverse` drop, duplicate and reorder the messages in flight.
 * - `keep` copies the messages in flight, and `bring` injects the copies later.
 * - `trace COMMAND` also prints the messages, and `show IDS` prints the state of members.
 */
export function runScenario(text: string, raftClass?: RaftClass): string {
  let runner = new ScenarioRunner([], raftClass);
  const lines: string[] = [];
  for (const line of text.split('\n').filter((item) => !item.startsWith('>'))) {
    lines.push(line);
    if (line === '' || line.startsWith('#')) continue;
    const [command = '', ...words] = line.split(' ');
    if (command === 'start') runner = new ScenarioRunner(words, raftClass);
    else runner.execute(command, words);
    lines.push(...runner.takeEvents().map((event) => `> ${event}`));
  }
  return lines.join('\n');
}

class ScenarioRunner {
  readonly #cluster: Cluster;
  /** The members that reported each event, so that identical events share a line. */
  #events = new Map<string, MemberId[]>();
  #isHeld = false;
  #isTraced = false;
  #savedMessages: readonly Message[] = [];

  constructor(words: readonly string[], raftClass: RaftClass | undefined) {
    const onEvent = (id: MemberId, event: string) => this.#recordEvent(id, event);
    const voters = words.filter((word) => !word.includes('='));
    const overrides = words.filter((word) => word.includes('=')).map((word) => word.split('='));
    const settings = {
      electionTicks: 10,
      jitterTicks: 5,
      chunksInFlight: 2,
      ...Object.fromEntries(overrides.map(([name, value]) => [name, Number(value)])),
    };
    this.#cluster = new Cluster({ voters, random: rankedRandom, settings, onEvent, ...(raftClass && { raftClass }) });
    this.#cluster.onDeliver = (message) => this.#isTraced && this.#recordEvent('', messageText(message));
    this.#cluster.start();
  }

  #recordEvent(id: MemberId, event: string): void {
    const members = this.#events.get(event) ?? [];
    if (id === '' || !members.includes(id)) this.#events.set(event, [...members, id]);
  }

  takeEvents(): string[] {
    const events = [...this.#events].map(([event, members]) =>
      members[0] === '' ? withCount(event, members.length) : `${members.join(' ')}: ${event}`,
    );
    this.#events = new Map();
    return events;
  }

  execute(command: string, words: readonly string[]): void {
    if (command === 'trace') {
      const [traced = '', ...rest] = words;
      this.#isTraced = true;
      this.execute(traced, rest);
      this.#isTraced = false;
      return;
    }
    const action = this.#commands[command];
    assert(action, 'unknown script command', { command });
    action(words);
    if (!this.#isHeld) this.#cluster.settle();
  }

  readonly #commands: Readonly<Record<string, (words: readonly string[]) => void>> = {
    spare: (ids) => {
      for (const id of ids) this.#cluster.add(id).start();
    },
    wait: ([ticks]) => this.#cluster.tick(Number(ticks)),
    tick: ([id = '', ticks = '1']) => {
      for (let tick = 0; tick < Number(ticks); tick++) this.#cluster.get(id).drive((raft) => raft.tick());
    },
    elect: ([id = '']) => this.#elect(id),
    propose: ([id = '', ...commands]) =>
      this.#tryRequest(id, () => commands.forEach((item) => void this.#cluster.get(id).propose(item))),
    read: (ids) => ids.forEach((id) => void this.#cluster.get(id).read()),
    cut: (words) => this.#partition(words),
    heal: () => this.#cluster.blockedLinks.clear(),
    crash: ([id = '', finished = '0']) => this.#cluster.crash(id, Number(finished)),
    restart: (ids) => ids.forEach((id) => void this.#cluster.get(id).start()),
    slow: (ids) => ids.forEach((id) => void this.#cluster.slowDisks.add(id)),
    write: ([id = '', count = '1']) => {
      for (let done = 0; done < Number(count); done++) this.#cluster.get(id).finishWrite();
      this.#cluster.get(id).storeChunks();
    },
    fast: (ids) => ids.forEach((id) => void this.#makeFast(id)),
    snapshot: ([id = '', keep = '0']) => this.#cluster.get(id).takeSnapshot(Number(keep)),
    members: ([id = '', ...changes]) =>
      this.#tryRequest(id, () =>
        this.#cluster.get(id).drive((raft) => void raft.changeMembers(changes.map(parseChange))),
      ),
    transfer: ([id = '', to]) =>
      this.#tryRequest(id, () => this.#cluster.get(id).drive((raft) => raft.transferLeadership(to))),
    hold: () => {
      this.#isHeld = true;
    },
    deliver: () => {
      this.#isHeld = false;
    },
    pass: (pairs) => {
      const passing = this.#cluster.network.filter((message) => matchesLink(message, pairs));
      this.#mapNetwork((message) => (passing.includes(message) ? [] : [message]));
      for (const message of passing) this.#cluster.deliver(message);
    },
    keep: () => {
      this.#savedMessages = [...this.#cluster.network];
    },
    bring: () => void this.#cluster.network.push(...this.#savedMessages),
    lose: (pairs) => this.#mapNetwork((message) => (matchesLink(message, pairs) ? [] : [message])),
    double: () => this.#mapNetwork((message) => [message, message]),
    reverse: () => void this.#cluster.network.reverse(),
    show: (ids) => ids.forEach((id) => void this.#show(id)),
  };

  #tryRequest(id: MemberId, action: () => void): void {
    try {
      action();
    } catch (error) {
      if (!(error instanceof Error && 'code' in error)) throw error;
      this.#recordEvent(id, `rejected: ${error.message}`);
    }
  }

  #elect(id: MemberId): void {
    const member = this.#cluster.get(id);
    for (let tick = 0; member.running.role !== 'leader'; tick++) {
      assert(tick < 50, 'the member was not elected within 50 ticks', { id });
      member.drive((raft) => raft.tick());
      this.#cluster.settle();
    }
  }

  #makeFast(id: MemberId): void {
    this.#cluster.slowDisks.delete(id);
    const member = this.#cluster.get(id);
    while (member.writing.length > 0) member.finishWrite();
    member.storeChunks();
  }

  /** `n1 n2 | n3` partitions the groups in both directions, and `n1 → n2 n3` in one. */
  #partition(words: readonly string[]): void {
    const { blockedLinks } = this.#cluster;
    const at = words.findIndex((word) => word === '|' || word === '→');
    for (const item of words.slice(0, at)) {
      for (const other of words.slice(at + 1)) {
        blockedLinks.add(`${item}→${other}`);
        if (words[at] === '|') blockedLinks.add(`${other}→${item}`);
      }
    }
  }

  #mapNetwork(change: (message: Message) => readonly Message[]): void {
    const { network } = this.#cluster;
    network.push(...network.splice(0).flatMap(change));
  }

  #show(id: MemberId): void {
    const { committed, configuration, lastIndex, removedAt, role, term } = this.#cluster.get(id).running.status;
    const { learners, outgoingVoters, voters } = configuration;
    const outgoing = outgoingVoters.length > 0 ? ` and ${outgoingVoters.join(' ')}` : '';
    const learning = learners.length > 0 ? `, learners ${learners.join(' ')}` : '';
    const members = removedAt > 0 ? `removed at ${removedAt}` : `voters ${voters.join(' ')}${outgoing}${learning}`;
    this.#recordEvent(id, `${role}, term ${term}, committed ${committed} of ${lastIndex}, ${members}`);
  }
}

/**
 * Gives `n1` the shortest timeout, then `n2` and so on, so that transcripts do not change when the core draws more or
 * fewer random numbers.
 */
function rankedRandom(id: MemberId): Random {
  const seeded = new SeededRandom(Number(id.slice(1)));
  const rank = Number(id.slice(1)) - 1;
  return {
    below: (below) => (below > 1000 ? seeded.below(below) : Math.min(rank, below - 1)),
    bytes: (length) => seeded.bytes(length),
  };
}

function withCount(event: string, count: number): string {
  return count === 1 ? event : `${event} (${count} times)`;
}

function matchesLink({ from, to }: Message, pairs: readonly string[]): boolean {
  return pairs.length === 0 || pairs.includes(`${from}→${to}`);
}

/** Parses a change such as `n4=voter`. */
function parseChange(word: string): MemberChange {
  const [member = '', membership] = word.split('=');
  assert(
    membership === 'voter' || membership === 'learner' || membership === 'none',
    'a membership change must specify voter, learner or none',
    { word },
  );
  return { member, membership };
}

/** Formats a message for the transcript, omitting its term. */
function messageText(message: Message): string {
  return `${message.from}→${message.to} ${describeMessage(message)}`;
}

function describeMessage(message: Message): string {
  switch (message.kind) {
    case 'append': {
      const { previousIndex, previousTerm, entries, commit } = message;
      return `append ${entries.length} after ${previousIndex}/${previousTerm}, commit ${commit}`;
    }
    case 'append-response':
      return `append accepted, match ${message.match}`;
    case 'append-rejection':
      return `append rejected at ${message.previousIndex}, hint ${message.hintIndex}/${message.hintTerm}`;
    case 'chunk':
      return `chunk ${message.number} of snapshot ${message.snapshot.index}${message.isLast ? ' (last)' : ''}`;
    case 'chunk-response':
      return `chunk response, next ${message.next}`;
    case 'pre-vote-response':
    case 'vote-response':
      return `${message.kind === 'vote-response' ? 'vote' : 'pre-vote'}: ${message.isGranted ? 'yes' : 'no'}`;
    case 'read-response':
      return `read index ${message.index}`;
    default:
      return message.kind;
  }
}

export const SCENARIO_DIRECTORY = join(import.meta.dirname, 'scenarios');

/** Returns the names of the scenario files. */
export function scenarioFiles(): readonly string[] {
  return readdirSync(SCENARIO_DIRECTORY).sort();
}
