import { Refusal } from '../../base/index.ts';
import { levelRefusal } from '../../model/index.ts';
import { type Member, readMember } from './member-file.ts';
import { rucheVersion } from './node-description.ts';
import { SwarmDirectory } from './swarm-directory.ts';

/**
 * Refuses to take up a swarm whose feature level this version does not know, or does not know any more; changes nothing. A member file that can't be
 * read says nothing of it; whoever takes up the swarm tells what is wrong with it.
 */
export async function requireKnownLevel(stateDirectory: string, version: string): Promise<void> {
  const member = await memberOf(stateDirectory);
  if (member?.featureLevel === undefined) return;
  const { featureLevel: FeatureLevel, featureVersion } = member;
  const cluster = { FeatureLevel, ...(featureVersion !== undefined && { FeatureVersion: featureVersion }) };
  const refusal = levelRefusal(cluster, rucheVersion(version));
  // The level rises without workers that are down: whether it is still too low only the managers know.
  const mayHaveRisen = member.role === 'worker' && refusal?.code === 'version-too-new';
  if (refusal !== undefined && !mayHaveRisen) throw refusal;
}

async function memberOf(stateDirectory: string): Promise<Member | undefined> {
  try {
    return await readMember(new SwarmDirectory(stateDirectory).memberFile);
  } catch (error) {
    if (error instanceof Refusal && error.code === 'state-unreadable') return undefined;
    throw error;
  }
}
