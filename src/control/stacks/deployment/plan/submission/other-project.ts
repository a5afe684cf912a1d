/** Two projects in folders of the same name would be one stack, so the second would replace the first and get its data. */
import { sanitizeLine } from '../../../../../base/index.ts';
import {
  type CheckoutRecord,
  type CheckoutRepository,
  hasBuildTag,
  imageReferenceOf,
  isEquivalentSpec,
  repositoryOfImage,
  type ServiceSpec,
} from '../../../../../model/index.ts';
import { type Finding, finding } from '../../../../runtime/write-context.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import { baseRevision } from '../../revisions/lookup.ts';
import type { ProposedRevision } from '../proposed-revision.ts';

/**
 * What two records say about their projects. The less they prove, the less a request may change without a question.
 *
 * - `same`: they have the same path in one repository, or the same folder.
 * - `likely`: the folder has the same path, as in a pipeline, or the stack has no record of it, as after an upgrade.
 * - `unknown`: the folder is elsewhere. It may be a copy of the project, or another one.
 * - `other`: Git shows that they differ.
 */
type Identity = 'same' | 'likely' | 'unknown' | 'other';

/** Asks before a project that only its folder names replaces the services of another one. */
export function otherProjectOmissions(
  { view, stack, content }: ProposedRevision,
  changes: readonly ServiceChange[],
): Finding[] {
  // A removed stack has a base revision while its volumes stay, and one from `docker stack deploy` has only its services.
  const base = baseRevision(view, stack)?.content;
  const before = base?.Services.map(({ Spec }) => Spec) ?? changes.flatMap(({ live }) => live?.Spec ?? []);
  if (before.length === 0) return [];
  const after = content.Services.map(({ Spec }) => Spec);
  const { Checkout: earlier = {} } = base ?? {};
  const { Checkout: own = {} } = content;
  const mayBeOther: Record<Identity, () => boolean> = {
    same: () => false,
    likely: () => replacesImage(before, after),
    unknown: () => changes.some(({ action }) => action !== 'none') && !differsOnlyInTags(before, after),
    other: () => true,
  };
  if (!mayBeOther[identityOf(earlier, own)]()) return [];

  const source = sanitizeLine(describeSource(earlier));
  const message = `the stack ${stack} was deployed from ${source}, and this project would replace it and get its data; add a top-level "name" to the Compose file, which is ${stack} only if this is the same project`;
  return [{ ...finding('omission', 'data-at-risk', stack, message), accept: `project:${stack}` }];
}

function identityOf(earlier: CheckoutRecord, own: CheckoutRecord): Identity {
  if (earlier.Repository?.Path && own.Repository?.Path)
    return isSameProject(earlier.Repository, own.Repository) ? 'same' : 'other';
  if (earlier.Folder?.ID && earlier.Folder.ID === own.Folder?.ID) return 'same';
  return earlier.Folder === undefined || earlier.Folder.Path === own.Folder?.Path ? 'likely' : 'unknown';
}

function isSameProject(earlier: CheckoutRepository, own: CheckoutRepository): boolean {
  const identifiersOf = ({ Roots = [], Remotes = [] }: CheckoutRepository) => new Set([...Roots, ...Remotes]);
  const known = identifiersOf(earlier);
  return earlier.Path === own.Path && (known.size === 0 || !known.isDisjointFrom(identifiersOf(own)));
}

function describeSource({ Repository, Folder }: CheckoutRecord): string {
  const { Path, Remotes: [remote] = [] } = Repository ?? {};
  if (Path && remote) return Path === '.' ? remote : `the folder ${Path} of ${remote}`;
  return Folder?.Path ? `a folder at ${Folder.Path}` : 'a project with other images';
}

const repositoryOf = (spec: ServiceSpec) => repositoryOfImage(imageReferenceOf(spec));

/** Reports whether one program takes the place of another. Adding or removing a service does not count. */
function replacesImage(before: readonly ServiceSpec[], after: readonly ServiceSpec[]): boolean {
  const [earlier, next] = [new Set(before.map(repositoryOf)), new Set(after.map(repositoryOf))];
  return !earlier.isSubsetOf(next) && !next.isSubsetOf(earlier);
}

function differsOnlyInTags(before: readonly ServiceSpec[], after: readonly ServiceSpec[]): boolean {
  const earlier = new Map(before.map((spec) => [spec.Name, withoutTag(spec)]));
  const isKnown = (spec: ServiceSpec) => isEquivalentSpec(earlier.get(spec.Name) ?? {}, withoutTag(spec));
  return before.length === after.length && after.every(isKnown);
}

/** The name of a built image comes from its stack, so only its tag says what it contains. */
function withoutTag(spec: ServiceSpec): ServiceSpec {
  if (hasBuildTag(imageReferenceOf(spec))) return spec;
  const ContainerSpec = { ...spec.TaskTemplate?.ContainerSpec, Image: repositoryOf(spec) };
  const Labels = { ...spec.Labels, 'com.docker.stack.image': ContainerSpec.Image };
  return { ...spec, Labels, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } };
}
