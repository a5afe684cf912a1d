import { RucheError } from '../../base/index.ts';
import { levelRefusal } from '../../model/index.ts';
import type { NodeConfig } from '../context.ts';
import { nodeError } from '../errors.ts';
import { type Member, readMember } from './member-file.ts';
import { rucheVersion } from './node-description.ts';
import { SwarmDirectory } from './swarm-directory.ts';

/**
 * Refuses with `engine-changed` to take up a swarm, or to go on with leaving one, whose containers run on another engine: neither
 * sees what the other runs, so that every task would start a second time. Changes nothing. A member file that can't be read says
 * nothing of the engine; whoever takes up the swarm tells what is wrong with it.
 */
export async function requireSameEngine(configuration: Pick<NodeConfig, 'stateDirectory' | 'engine'>): Promise<void> {
  const { memberFile, leavingFile } = new SwarmDirectory(configuration.stateDirectory);
  for (const file of [memberFile, leavingFile]) {
    const before = (await readIfValid(file))?.engine;
    if (before === undefined || before === configuration.engine) continue;
    throw nodeError('engine-changed', { before, engine: configuration.engine });
  }
}

/**
 * Refuses to take up a swarm whose feature level this version does not know, or does not know any more; changes nothing. A member file that can't be
 * read says nothing of it; whoever takes up the swarm tells what is wrong with it.
 */
export async function requireKnownLevel(stateDirectory: string, version: string): Promise<void> {
  const member = await readIfValid(new SwarmDirectory(stateDirectory).memberFile);
  if (member?.featureLevel === undefined) return;
  const { featureLevel: FeatureLevel, featureVersion } = member;
  const cluster = { FeatureLevel, ...(featureVersion !== undefined && { FeatureVersion: featureVersion }) };
  const refusal = levelRefusal(cluster, rucheVersion(version));
  // The level rises without workers that are down: whether it is still too low only the managers know.
  const mayHaveRisen = member.role === 'worker' && refusal?.code === 'version-too-new';
  if (refusal !== undefined && !mayHaveRisen) throw refusal;
}

async function readIfValid(file: string): Promise<Member | undefined> {
  try {
    return await readMember(file);
  } catch (error) {
    if (error instanceof RucheError && error.code === 'state-unreadable') return undefined;
    throw error;
  }
}
