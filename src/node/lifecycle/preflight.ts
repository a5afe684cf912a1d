import { RucheError } from '../../base/index.ts';
import { featureLevelError, requireReadableState } from '../../model/index.ts';
import type { NodeConfig } from '../context.ts';
import { nodeError } from '../errors.ts';
import { type MemberFile, readMember } from './member-file.ts';
import { rucheVersion } from './node-description.ts';
import { SwarmDirectory } from './swarm-directory.ts';

/**
 * Rejects with `engine-changed` if the node's swarm containers run on another engine, including during an unfinished
 * leave. The engines cannot see each other's containers, so every task would start twice.
 *
 * This check changes nothing. It ignores an unreadable member file, which is reported when the member starts.
 */
export async function requireSameEngine(configuration: Pick<NodeConfig, 'stateDirectory' | 'engine'>): Promise<void> {
  const { memberFile, leavingFile } = new SwarmDirectory(configuration.stateDirectory);
  for (const file of [memberFile, leavingFile]) {
    const previous = (await readIfValid(file))?.engine;
    if (previous === undefined || previous === configuration.engine) continue;
    throw nodeError('engine-changed', { previous, engine: configuration.engine });
  }
}

/**
 * Rejects if this version does not support the swarm's feature level.
 *
 * This check changes nothing. It ignores an unreadable member file, which is reported when the member starts.
 */
export async function requireSupportedLevel(stateDirectory: string, version: string): Promise<void> {
  const member = await readIfValid(new SwarmDirectory(stateDirectory).memberFile);
  if (member?.featureLevel === undefined) return;
  const { featureLevel: FeatureLevel, featureVersion } = member;
  const cluster = { FeatureLevel, ...(featureVersion !== undefined && { FeatureVersion: featureVersion }) };
  requireReadableState(cluster);
  const levelError = featureLevelError(cluster, rucheVersion(version));
  // The level can rise while a worker is down, so only the managers know whether it is still too low.
  const mayHaveRisen = member.role === 'worker' && levelError?.code === 'version-too-new';
  if (levelError !== undefined && !mayHaveRisen) throw levelError;
}

async function readIfValid(file: string): Promise<MemberFile | undefined> {
  try {
    return await readMember(file);
  } catch (error) {
    if (error instanceof RucheError && ['state-unreadable', 'state-version'].includes(error.code)) return undefined;
    throw error;
  }
}
