import { readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { build } from 'esbuild';
import { assert } from '../../../src/base/index.ts';
import type { RaftClass } from './simulated-member.ts';

/** A mutation for mutation testing: one piece of source text in a file of the core, and its faulty replacement. */
export interface Bug {
  readonly name: string;
  readonly file: string;
  readonly original: string;
  readonly mutated: string;
}

/**
 * Bugs that Raft implementations have had, and some that this one nearly had. Each must cause an invariant violation.
 */
export const bugs: readonly Bug[] = [
  {
    name: 'a vote is sent before it is durable',
    file: 'election.ts',
    original: "member.persistence.defer({ kind: 'vote-response', from: id, to: from, term, isGranted: true })",
    mutated: "send(member, { kind: 'vote-response', from: id, to: from, term, isGranted: true })",
  },
  {
    name: 'a member votes twice in a term',
    file: 'election.ts',
    original: "member.vote === from || (member.vote === '' && member.leader === undefined)",
    mutated: 'true',
  },
  {
    name: 'a voter does not compare logs',
    file: 'election.ts',
    original: '!canVote || log.isNewerThan(lastIndex, lastTerm)',
    mutated: '!canVote',
  },
  {
    name: 'a candidate requests votes before its log is durable',
    file: 'election.ts',
    original: "persistence.defer({ kind: 'vote',",
    mutated: "send(member, { kind: 'vote',",
  },
  {
    name: 'a restart forgets the vote',
    file: 'raft.ts',
    original: 'hardState?.term === term ? hardState.vote',
    mutated: "hardState?.term === term ? ''",
  },
  {
    name: 'an entry is acknowledged before it is durable',
    file: 'follower.ts',
    original: "persistence.defer({\n    kind: 'append-response'",
    mutated: "send(member, { kind: 'append-response'",
  },
  {
    name: 'a leader counts itself before it has persisted the entry',
    file: 'commit.ts',
    original: 'persistence.durableIndex',
    mutated: 'log.lastIndex',
  },
  {
    name: 'an entry of an earlier term is committed by counting replicas',
    file: 'commit.ts',
    original: '|| log.termAt(index) !== member.term',
    mutated: '',
  },
  {
    name: 'learners count toward the quorum',
    file: 'quorum.ts',
    original: 'majorityIndex(voters, matchOf);',
    mutated: 'majorityIndex([...voters, ...configuration.learners], matchOf);',
  },
  {
    name: 'a joint configuration requires only its incoming voters',
    file: 'quorum.ts',
    original: 'outgoingVoters.length === 0 ?',
    mutated: 'outgoingVoters.length >= 0 ?',
  },
  {
    name: 'incoming and outgoing voters are counted as one set',
    file: 'quorum.ts',
    original: 'const { voters, outgoingVoters } = configuration;',
    mutated:
      'const voters = [...new Set([...configuration.voters, ...configuration.outgoingVoters])], outgoingVoters: string[] = [];',
  },
  {
    name: 'a heartbeat commits past the match index',
    file: 'leader.ts',
    original: 'Math.min(match, log.committed)',
    mutated: 'log.committed',
  },
  {
    name: 'a follower skips the log matching check',
    file: 'follower.ts',
    original: 'previousIndex > log.committed && log.termAt(previousIndex) !== previousTerm',
    mutated: 'previousIndex > log.lastIndex',
  },
  {
    name: 'a follower commits entries from another leader',
    file: 'follower.ts',
    original: 'Math.min(request.commit, lastNewIndex)',
    mutated: 'Math.min(request.commit, log.lastIndex)',
  },
  {
    name: 'a delayed append truncates the log',
    file: 'log.ts',
    original: 'index > this.#base.index && this.termAt(index) !== term',
    mutated: 'index > this.#committed',
  },
  {
    name: 'overwritten entries count as durable',
    file: 'follower.ts',
    original: 'if (firstNew !== undefined) persistence.replacedFrom(firstNew);',
    mutated: '',
  },
  {
    name: 'a read does not wait for a quorum',
    file: 'reads.ts',
    original: 'if (!hasQuorum(configuration, isConfirmed)) return undefined;',
    mutated: '',
  },
  {
    name: 'a new leader serves reads before it commits an entry',
    file: 'raft.ts',
    original: 'if (log.committed < startIndex) return;',
    mutated: '',
  },
  {
    name: 'an old confirmation is accepted for a new read',
    file: 'reads.ts',
    original: '(this.#confirmed.get(id) ?? 0) >= round.number',
    mutated: '(this.#confirmed.get(id) ?? 0) >= 1',
  },
  {
    name: 'read request IDs start at 1 after a restart',
    file: 'reads.ts',
    original: 'random.below(2 ** 32) * 2 ** 20 + 1',
    mutated: 'random.below(1) + 1',
  },
  {
    name: 'a snapshot includes entries that are not durable',
    file: 'snapshots.ts',
    original: 'if (index > persistence.durableIndex) return undefined;',
    mutated: '',
  },
  {
    name: 'membership changes before the leader commits an entry',
    file: 'membership.ts',
    original: 'Math.max(leaderState.startIndex, log.configurationIndex)',
    mutated: 'log.configurationIndex',
  },
  {
    name: 'membership changes while another change is in progress',
    file: 'membership.ts',
    original: 'Math.max(leaderState.startIndex, log.configurationIndex)',
    mutated: 'leaderState.startIndex',
  },
  {
    name: 'a follower appends entries while it restores a snapshot',
    file: 'follower.ts',
    original: 'if (member.installation?.isRestoring) return;',
    mutated: '',
  },
];

const RAFT_DIRECTORY = join(import.meta.dirname, '../../../src/raft');

/** Builds the core with the bug applied. Throws unless the original text occurs exactly once. */
export async function buildMutant({ file, original, mutated }: Bug): Promise<RaftClass> {
  const path = join(RAFT_DIRECTORY, file);
  const source = await readFile(path, 'utf8');
  assert(source.split(original).length === 2, 'the original text of a bug must occur exactly once', { file, original });
  const built = await build({
    entryPoints: [join(RAFT_DIRECTORY, 'raft.ts')],
    bundle: true,
    write: false,
    format: 'esm',
    plugins: [
      {
        name: 'bug',
        setup: ({ onLoad }) => {
          onLoad({ filter: new RegExp(`/raft/${basename(file)}$`) }, () => ({
            contents: source.replace(original, () => mutated),
            loader: 'ts',
          }));
        },
      },
    ],
  });
  const code = built.outputFiles[0]?.text ?? '';
  const mutant: { readonly Raft: RaftClass } = await import(`data:text/javascript,${encodeURIComponent(code)}`);
  return mutant.Raft;
}
