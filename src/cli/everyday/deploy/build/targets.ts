/** Decides which images a stack needs, and for which platforms. */

import { namesResultOf, type Stack, type StackBuild, type StackService } from '../../../../compose/index.ts';
import { hostPlatform, parsePlatform, platformName } from '../../../../images/index.ts';
import { matchesConstraints, type Node, normalImageTag, parseConstraints } from '../../../../model/index.ts';
import { deployBuildError } from './errors.ts';

/** A node as `GET /nodes` returns it. */
export type ListedNode = Omit<Node, 'Internal'>;

/** One build. Services whose builds differ only in their names and caches share it. */
export interface Target {
  /** The key of the first service that has this build. */
  readonly key: string;
  readonly build: StackBuild;
  /** The images and the `tags` of all services that have this build. */
  readonly names: readonly string[];
  /** The services that run the result, including those that only refer to one of its names. */
  readonly services: readonly StackService[];
  /** Sorted, such as `linux/amd64`. There is at least one. */
  readonly platforms: readonly string[];
}

/** The names of the kernel that `parsePlatform` does not know. */
const KERNEL_ARCHITECTURES = new Map([
  ['armv7l', 'arm/v7'],
  ['armv6l', 'arm/v6'],
  ['i686', '386'],
]);

/**
 * Lists the builds of a stack.
 *
 * @throws {RucheError} `deploy-build-invalid` if different builds have one name, or if `platforms` suits no node.
 */
export function targetsOf(stack: Stack, nodes: readonly ListedNode[]): Target[] {
  const builds = stack.services.flatMap(({ key, build }) => (build === undefined ? [] : [{ key, build }]));
  const groups = Map.groupBy(builds, ({ build: { image, tags, location, cache_from, cache_to, ...inputs } }) =>
    JSON.stringify(inputs),
  );
  const owners = new Map<string, string>();
  const targets: Target[] = [];
  for (const group of groups.values()) {
    const [first] = group;
    if (first === undefined) continue;
    const { key } = first;
    const build = { ...first.build, ...combineCaches(group.map((each) => each.build)) };
    const names = [...new Set(group.flatMap((each) => [each.build.image, ...(each.build.tags ?? [])]))];
    const normalNames = new Set(names.map(normalImageTag));
    for (const name of normalNames) {
      const owner = owners.get(name);
      if (owner !== undefined)
        reject(key, build, `${owner} builds a different image as ${name}; give each its own name`);
      owners.set(name, key);
    }
    const services = stack.services.filter((service) =>
      group.some((each) =>
        service.build === undefined ? namesResultOf(service, each.build) : each.key === service.key,
      ),
    );
    const platforms = services.flatMap((service) => platformsFor(service, build, nodes));
    targets.push({ key, build, names, services, platforms: [...new Set(platforms)].sort() });
  }
  return targets;
}

/** A shared build reads and writes the caches of all its services. */
function combineCaches(builds: readonly StackBuild[]): Pick<StackBuild, 'cache_from' | 'cache_to'> {
  const cache_from = [...new Set(builds.flatMap((build) => build.cache_from ?? []))];
  const cache_to = [...new Set(builds.flatMap((build) => build.cache_to ?? []))];
  return { ...(cache_from.length > 0 && { cache_from }), ...(cache_to.length > 0 && { cache_to }) };
}

/** Returns the CPU architecture of a platform such as `linux/arm/v7`. */
export function architectureOf(platform: string): string {
  return parsePlatform(platform, hostPlatform()).architecture;
}

/** Nodes count whatever their state is, so that the failure of a node does not change the images. */
function platformsFor({ key, spec }: StackService, build: StackBuild, nodes: readonly ListedNode[]): string[] {
  const { Constraints = [], Platforms = [] } = spec.TaskTemplate?.Placement ?? {};
  const constraints = parseConstraints(Constraints);
  // The constraints read nothing from `Internal` but the role.
  const eligible = nodes.filter((node) =>
    matchesConstraints(constraints, { ...node, Internal: { Role: node.Spec.Role } } as Node),
  );
  // If no node is eligible yet, any of them may get the missing label later.
  const ofNodes = (eligible.length > 0 ? eligible : nodes).flatMap(
    ({ Description }) => Description?.Platform?.Architecture || [],
  );
  const ofService = Platforms.flatMap(({ Architecture }) => Architecture || []);
  const needed = (ofService.length > 0 ? ofService : ofNodes).map((name) =>
    normalPlatform(`linux/${KERNEL_ARCHITECTURES.get(name) ?? name}`),
  );
  if (needed.length === 0) reject(key, build, 'no node has reported its architecture yet; try again');
  if (build.platforms === undefined || build.platforms.length === 0) return needed;

  const listed = build.platforms.map(normalPlatform);
  const architectures = new Set(needed.map(architectureOf));
  if (!listed.some((platform) => architectures.has(architectureOf(platform))))
    reject(key, build, `no node can run the listed platforms; add ${needed[0]} to "platforms"`);
  return listed;
}

function normalPlatform(text: string): string {
  return platformName(parsePlatform(text, { os: 'linux', architecture: hostPlatform().architecture }));
}

function reject(key: string, { location }: StackBuild, reason: string): never {
  throw deployBuildError('deploy-build-invalid', {
    problems: [`${location.file}:${location.line}: services.${key}.build: ${reason}`],
  });
}
