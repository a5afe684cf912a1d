import { readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { build } from 'esbuild';
import { assert } from '../../../src/base/index.ts';
import type { RaftMaker } from './simulated-member.ts';

/** A bug that somebody could write: in one file of the core, one text in place of another. */
export interface Bug {
  readonly name: string;
  readonly file: string;
  readonly right: string;
  readonly wrong: string;
}

/** Mistakes that Raft implementations have had, and some that this one nearly had. The promises must break with each. */
export const bugs: readonly Bug[] = [
  {
    name: 'a vote is told before it is durable',
    file: 'election.ts',
    right: "member.persistence.defer({ kind: 'vote-response', from: id, to: from, term, isGranted: true })",
    wrong: "send(member, { kind: 'vote-response', from: id, to: from, term, isGranted: true })",
  },
  {
    name: 'a member votes twice in a term',
    file: 'election.ts',
    right: "member.vote === from || (member.vote === '' && member.leader === undefined)",
    wrong: 'true',
  },
  {
    name: 'a vote does not look at the log',
    file: 'election.ts',
    right: '!isFree || log.isNewerThan(lastIndex, lastTerm)',
    wrong: '!isFree',
  },
  {
    name: 'a candidate asks for votes before its log is durable',
    file: 'election.ts',
    right: "persistence.defer({ kind: 'vote',",
    wrong: "send(member, { kind: 'vote',",
  },
  {
    name: 'a restart forgets the vote',
    file: 'raft.ts',
    right: 'hardState?.term === term ? hardState.vote',
    wrong: "hardState?.term === term ? ''",
  },
  {
    name: 'an entry is acknowledged before it is durable',
    file: 'follower.ts',
    right: "persistence.defer({ kind: 'append-response'",
    wrong: "send(member, { kind: 'append-response'",
  },
  {
    name: 'a leader counts itself before its own disk has the entry',
    file: 'commit.ts',
    right: 'persistence.durableIndex',
    wrong: 'log.lastIndex',
  },
  {
    name: 'an entry of an earlier term is committed by counting',
    file: 'commit.ts',
    right: '|| log.termAt(index) !== member.term',
    wrong: '',
  },
  {
    name: 'learners count',
    file: 'quorum.ts',
    right: 'majorityIndex(voters, matchOf);',
    wrong: 'majorityIndex([...voters, ...configuration.learners], matchOf);',
  },
  {
    name: 'a joint configuration asks its new half only',
    file: 'quorum.ts',
    right: 'outgoingVoters.length === 0 ?',
    wrong: 'outgoingVoters.length >= 0 ?',
  },
  {
    name: 'members that leave count together with those that come',
    file: 'quorum.ts',
    right: 'const { voters, outgoingVoters } = configuration;',
    wrong:
      'const voters = [...new Set([...configuration.voters, ...configuration.outgoingVoters])], outgoingVoters: string[] = [];',
  },
  {
    name: 'a heartbeat commits more than its receiver is known to have',
    file: 'leader.ts',
    right: 'Math.min(match, log.committed)',
    wrong: 'log.committed',
  },
  {
    name: 'a follower takes entries that do not follow its own',
    file: 'follower.ts',
    right: 'previousIndex > log.committed && log.termAt(previousIndex) !== previousTerm',
    wrong: 'previousIndex > log.lastIndex',
  },
  {
    name: 'a follower commits entries that another leader gave it',
    file: 'follower.ts',
    right: 'Math.min(request.commit, known)',
    wrong: 'Math.min(request.commit, log.lastIndex)',
  },
  {
    name: 'a late message shortens the log',
    file: 'log.ts',
    right: 'index > this.#base.index && this.termAt(index) !== term',
    wrong: 'index > this.#committed',
  },
  {
    name: 'entries that were replaced count as durable',
    file: 'follower.ts',
    right: 'if (firstNew !== undefined) persistence.replacedFrom(firstNew);',
    wrong: '',
  },
  {
    name: 'a read does not wait for a majority',
    file: 'reads.ts',
    right: 'if (!hasQuorum(configuration, isConfirmed)) return undefined;',
    wrong: '',
  },
  {
    name: 'a new leader answers reads before it committed anything',
    file: 'raft.ts',
    right: 'if (log.committed < startIndex) return;',
    wrong: '',
  },
  {
    name: 'an old confirmation serves a new read',
    file: 'reads.ts',
    right: '(this.#confirmed.get(id) ?? 0) >= round.number',
    wrong: '(this.#confirmed.get(id) ?? 0) >= 1',
  },
  {
    name: 'a restarted member counts its reads from 1',
    file: 'reads.ts',
    right: 'random.below(2 ** 32) * 2 ** 20 + 1',
    wrong: 'random.below(1) + 1',
  },
  {
    name: 'a snapshot is taken of what the disk does not have',
    file: 'snapshots.ts',
    right: 'if (index > persistence.durableIndex) return undefined;',
    wrong: '',
  },
  {
    name: 'members change before the leader committed anything',
    file: 'membership.ts',
    right: 'Math.max(leading.startIndex, log.configurationIndex)',
    wrong: 'log.configurationIndex',
  },
  {
    name: 'members change while a change is under way',
    file: 'membership.ts',
    right: 'Math.max(leading.startIndex, log.configurationIndex)',
    wrong: 'leading.startIndex',
  },
  {
    name: 'a follower takes entries while a snapshot takes the place of its log',
    file: 'follower.ts',
    right: 'if (member.installation?.isRestoring) return;',
    wrong: '',
  },
];

const folder = join(import.meta.dirname, '../../../src/raft');

/** Builds the core with a bug in it. Throws where the text that the bug replaces is not there exactly once. */
export async function brokenCore({ file, right, wrong }: Bug): Promise<RaftMaker> {
  const path = join(folder, file);
  const source = await readFile(path, 'utf8');
  assert(source.split(right).length === 2, 'a bug has one place in the sources', { file, right });
  const built = await build({
    entryPoints: [join(folder, 'raft.ts')],
    bundle: true,
    write: false,
    format: 'esm',
    plugins: [
      {
        name: 'bug',
        setup: ({ onLoad }) => {
          onLoad({ filter: new RegExp(`/raft/${basename(file)}$`) }, () => ({
            contents: source.replace(right, () => wrong),
            loader: 'ts',
          }));
        },
      },
    ],
  });
  const code = built.outputFiles[0]?.text ?? '';
  const broken: { readonly Raft: RaftMaker } = await import(`data:text/javascript,${encodeURIComponent(code)}`);
  return broken.Raft;
}
