import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { assert, type Random } from '../../../src/base/index.ts';
import type { MemberId } from '../../../src/raft/entry.ts';
import type { MemberChange } from '../../../src/raft/membership.ts';
import type { Message } from '../../../src/raft/messages.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { Cluster } from './cluster.ts';
import type { RaftMaker } from './simulated-member.ts';

/**
 * Plays scenarios: lines of commands, each followed by lines with `>` that say what came of it. Returns the text as it should be, so that a
 * scenario is right when it stays as it is.
 *
 * start IDS [SETTING=N …] · spare IDS (machines that may join) · wait TICKS (for all) · tick ID TICKS (for one) · elect ID
 * propose ID COMMANDS · read IDS · members ID OTHER=voter|learner|none … · transfer ID [TO] · snapshot ID [KEPT ENTRIES]
 * crash ID [WRITES THAT WERE FINISHED] · restart IDS · slow IDS (disks that write when told to) · write ID [COUNT] (and what there is of a snapshot) · fast IDS
 * cut IDS | IDS · cut IDS → IDS (one way) · heal
 * hold (messages stay on their way) · pass A→B … (those do arrive, not what comes of them) · deliver (all arrive again)
 * lose [A→B …] · double · reverse · keep (a copy of what is on its way) · bring (the copies, late)
 * trace COMMAND (with its messages) · show IDS
 */
export function play(text: string, maker?: RaftMaker): string {
  let stage = new Stage([], maker);
  const lines: string[] = [];
  for (const line of text.split('\n').filter((one) => !one.startsWith('>'))) {
    lines.push(line);
    if (line === '' || line.startsWith('#')) continue;
    const [command = '', ...words] = line.split(' ');
    if (command === 'start') stage = new Stage(words, maker);
    else stage.do(command, words);
    lines.push(...stage.takeNotes().map((note) => `> ${note}`));
  }
  return lines.join('\n');
}

class Stage {
  readonly #cluster: Cluster;
  /** Who did the same, by what it was. */
  #notes = new Map<string, MemberId[]>();
  #isHeld = false;
  #isTraced = false;
  #kept: readonly Message[] = [];

  constructor(words: readonly string[], maker: RaftMaker | undefined) {
    const note = (id: MemberId, what: string) => this.#note(id, what);
    const voters = words.filter((word) => !word.includes('='));
    const changed = words.filter((word) => word.includes('=')).map((word) => word.split('='));
    const settings = {
      electionTicks: 10,
      jitterTicks: 5,
      chunksInFlight: 2,
      ...Object.fromEntries(changed.map(([name, value]) => [name, Number(value)])),
    };
    this.#cluster = new Cluster({ voters, random: rankedRandom, settings, note, ...(maker && { maker }) });
    this.#cluster.onDeliver = (message) => this.#isTraced && this.#note('', messageText(message));
    this.#cluster.start();
  }

  #note(id: MemberId, what: string): void {
    const who = this.#notes.get(what) ?? [];
    if (id === '' || !who.includes(id)) this.#notes.set(what, [...who, id]);
  }

  takeNotes(): string[] {
    const notes = [...this.#notes].map(([what, who]) =>
      who[0] === '' ? times(what, who.length) : `${who.join(' ')}: ${what}`,
    );
    this.#notes = new Map();
    return notes;
  }

  do(command: string, words: readonly string[]): void {
    if (command === 'trace') {
      const [traced = '', ...rest] = words;
      this.#isTraced = true;
      this.do(traced, rest);
      this.#isTraced = false;
      return;
    }
    const act = this.#commands[command];
    assert(act, 'a script uses known commands', { command });
    act(words);
    if (!this.#isHeld) this.#cluster.settle();
  }

  readonly #commands: Readonly<Record<string, (words: readonly string[]) => void>> = {
    spare: (ids) => {
      for (const id of ids) this.#cluster.add(id).start();
    },
    wait: ([ticks]) => this.#cluster.tick(Number(ticks)),
    tick: ([id = '', ticks = '1']) => {
      for (let tick = 0; tick < Number(ticks); tick++) this.#cluster.get(id).turn((raft) => raft.tick());
    },
    elect: ([id = '']) => this.#elect(id),
    propose: ([id = '', ...commands]) =>
      this.#ask(id, () => commands.forEach((one) => void this.#cluster.get(id).propose(one))),
    read: (ids) => ids.forEach((id) => void this.#cluster.get(id).read()),
    cut: (words) => this.#cut(words),
    heal: () => this.#cluster.cuts.clear(),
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
      this.#ask(id, () => this.#cluster.get(id).turn((raft) => void raft.changeMembers(changes.map(changeOf)))),
    transfer: ([id = '', to]) => this.#ask(id, () => this.#cluster.get(id).turn((raft) => raft.transferLeadership(to))),
    hold: () => {
      this.#isHeld = true;
    },
    deliver: () => {
      this.#isHeld = false;
    },
    pass: (pairs) => {
      const passing = this.#cluster.network.filter((message) => isAmong(message, pairs));
      this.#change((message) => (passing.includes(message) ? [] : [message]));
      for (const message of passing) this.#cluster.deliver(message);
    },
    keep: () => {
      this.#kept = [...this.#cluster.network];
    },
    bring: () => void this.#cluster.network.push(...this.#kept),
    lose: (pairs) => this.#change((message) => (isAmong(message, pairs) ? [] : [message])),
    double: () => this.#change((message) => [message, message]),
    reverse: () => void this.#cluster.network.reverse(),
    show: (ids) => ids.forEach((id) => void this.#show(id)),
  };

  #ask(id: MemberId, act: () => void): void {
    try {
      act();
    } catch (error) {
      if (!(error instanceof Error && 'code' in error)) throw error;
      this.#note(id, `refused, ${error.message}`);
    }
  }

  #elect(id: MemberId): void {
    const member = this.#cluster.get(id);
    for (let tick = 0; member.running.role !== 'leader'; tick++) {
      assert(tick < 50, 'the member can be elected', { id });
      member.turn((raft) => raft.tick());
      this.#cluster.settle();
    }
  }

  #makeFast(id: MemberId): void {
    this.#cluster.slowDisks.delete(id);
    const member = this.#cluster.get(id);
    while (member.writing.length > 0) member.finishWrite();
    member.storeChunks();
  }

  /** `n1 n2 | n3` cuts both ways between the groups, `n1 → n2 n3` one way. */
  #cut(words: readonly string[]): void {
    const { cuts } = this.#cluster;
    const at = words.findIndex((word) => word === '|' || word === '→');
    for (const one of words.slice(0, at)) {
      for (const other of words.slice(at + 1)) {
        cuts.add(`${one}→${other}`);
        if (words[at] === '|') cuts.add(`${other}→${one}`);
      }
    }
  }

  #change(change: (message: Message) => readonly Message[]): void {
    const { network } = this.#cluster;
    network.push(...network.splice(0).flatMap(change));
  }

  #show(id: MemberId): void {
    const { committed, configuration, lastIndex, removedAt, role, term } = this.#cluster.get(id).running.status;
    const { learners, outgoingVoters, voters } = configuration;
    const outgoing = outgoingVoters.length > 0 ? ` and ${outgoingVoters.join(' ')}` : '';
    const learning = learners.length > 0 ? `, learners ${learners.join(' ')}` : '';
    const members = removedAt > 0 ? `removed at ${removedAt}` : `voters ${voters.join(' ')}${outgoing}${learning}`;
    this.#note(id, `${role}, term ${term}, committed ${committed} of ${lastIndex}, ${members}`);
  }
}

/** `n1` always waits shortest, then `n2`, …: scenarios stay as they are when the core draws once more or less. */
function rankedRandom(id: MemberId): Random {
  const seeded = new SeededRandom(Number(id.slice(1)));
  const rank = Number(id.slice(1)) - 1;
  return {
    below: (below) => (below > 1000 ? seeded.below(below) : Math.min(rank, below - 1)),
    bytes: (length) => seeded.bytes(length),
  };
}

function times(what: string, count: number): string {
  return count === 1 ? what : `${what} (${count} times)`;
}

function isAmong({ from, to }: Message, pairs: readonly string[]): boolean {
  return pairs.length === 0 || pairs.includes(`${from}→${to}`);
}

/** `n4=voter` */
function changeOf(word: string): MemberChange {
  const [member = '', part] = word.split('=');
  assert(part === 'voter' || part === 'learner' || part === 'none', 'a change names a part', { word });
  return { member, part };
}

/** A message as a transcript shows it: what it is about, without terms. */
function messageText(message: Message): string {
  return `${message.from}→${message.to} ${contentOf(message)}`;
}

function contentOf(message: Message): string {
  switch (message.kind) {
    case 'append': {
      const { previousIndex, previousTerm, entries, commit } = message;
      return `append ${entries.length} after ${previousIndex}/${previousTerm}, commit ${commit}`;
    }
    case 'append-response':
      return `has ${message.match}`;
    case 'append-rejection':
      return `lacks ${message.previousIndex}, has ${message.hintIndex}/${message.hintTerm}`;
    case 'chunk':
      return `chunk ${message.number} of snapshot ${message.snapshot.index}${message.isLast ? ', the last' : ''}`;
    case 'chunk-response':
      return `wants chunk ${message.next}`;
    case 'pre-vote-response':
    case 'vote-response':
      return `${message.kind === 'vote-response' ? 'vote' : 'pre-vote'}: ${message.isGranted ? 'yes' : 'no'}`;
    case 'read-response':
      return `read at ${message.index}`;
    default:
      return message.kind;
  }
}

export const SCENARIO_DIRECTORY = join(import.meta.dirname, 'scenarios');

/** Returns the names of the scenario files. */
export function scenarioFiles(): readonly string[] {
  return readdirSync(SCENARIO_DIRECTORY).sort();
}
