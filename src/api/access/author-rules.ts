/** Content that a deployment takes from the cluster gets no privilege that its author lacked. See docs/design/checkouts.md. */

import { formatList, plainMessageOf, RucheError } from '../../base/index.ts';
import { baseRevision, type InheritedInput, type ProposedRevision, servicesOfStack } from '../../control/index.ts';
import { type Author, advise, imageReferenceOf, Permissions, type ServiceSpec } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { invalid } from '../http/errors.ts';
import type { Exchange } from '../http/exchange.ts';
import { checkImageOwners, checkPortClaims } from '../manager/stack-claims.ts';
import { missingPrivileges, networkRequirements } from './privileges.ts';

/** Returns the user of a request with their present grants, or `undefined` for an administrator. */
export function authorOf({ identity }: Pick<Exchange, 'identity'>): Author | undefined {
  if (identity === undefined || identity.permissions.isAdmin) return undefined;
  return { Name: identity.user.Spec.Name, Grants: identity.permissions.grants };
}

/**
 * Throws a 400 error if a kept file, a rotation or a variable would get privileges beyond those of its author. It applies to
 * administrators too, because they have not seen that content.
 *
 * @param view The store without the proposed revision's preparations.
 */
export function checkAuthors(view: View, proposed: ProposedRevision): void {
  const uses = (proposed.inherited ?? []).flatMap((input) => input.authors.map((author) => ({ author, input })));
  for (const group of Map.groupBy(uses, ({ author }) => JSON.stringify(author)).values()) {
    const author = group[0]?.author;
    if (author !== undefined)
      checkAuthor(
        view,
        proposed,
        author,
        group.map(({ input }) => input),
      );
  }
}

/**
 * Reports whether the inputs that a deployment takes from the cluster may also reach the running versions of its services.
 * They may not if one of those has a privilege that an author does not have, and that the release drops.
 */
export function authorsCoverLiveServices({ view, stack, content, inherited = [] }: ProposedRevision): boolean {
  const live = servicesOfStack(view, stack);
  const authors = new Map(inherited.flatMap((input) => input.authors).map((each) => [JSON.stringify(each), each]));
  return [...authors.values()].every(({ Grants }) =>
    content.Services.every(({ Spec }) => {
      const running = live.get(Spec.Name ?? '')?.Spec ?? Spec;
      return missingPrivileges(view, running, Grants).isSubsetOf(missingPrivileges(view, Spec, Grants));
    }),
  );
}

function checkAuthor(view: View, proposed: ProposedRevision, author: Author, inputs: readonly InheritedInput[]): void {
  const missingBySpec = new Map<ServiceSpec, Set<string>>();
  const missingFor = (spec: ServiceSpec) => {
    const missing = missingBySpec.get(spec) ?? missingPrivileges(proposed.view, spec, author.Grants);
    missingBySpec.set(spec, missing);
    return missing;
  };
  /** The privileges with which content already runs have been accepted by someone who has them. */
  const serviceProblem = (readers: readonly ServiceSpec[], earlierReaders: readonly ServiceSpec[] = []) => {
    const accepted = new Set(earlierReaders.flatMap((spec) => [...missingFor(spec)]));
    const reader = readers.find((spec) => !missingFor(spec).isSubsetOf(accepted));
    return reader && `service ${reader.Name} requires ${formatList([...missingFor(reader).difference(accepted)])}`;
  };
  // A variable can have been substituted anywhere in the request.
  const specs = proposed.content.Services.map(({ Spec }) => Spec).filter(({ Name = '' }) => !proposed.kept?.has(Name));
  const hasVariables = inputs.some(({ kind }) => kind === 'variables');
  const ofVariables = hasVariables ? (serviceProblem(specs) ?? stackProblem(view, proposed, specs, author)) : undefined;

  const rejected = inputs.flatMap((input) => {
    const problem = input.kind === 'variables' ? ofVariables : serviceProblem(input.readers, input.earlierReaders);
    return problem === undefined ? [] : { name: input.name, problem };
  });
  if (rejected.length === 0) return;
  const names = formatList([...new Set(rejected.map(({ name }) => name))]);
  throw invalid(
    advise`the user ${author.Name} supplied ${names}, but lacked privileges of this deployment (${rejected[0]?.problem}): supply that content yourself, or review it and run "${{ Kind: 'trust-author', User: author.Name }}"`,
  );
}

/** Returns why an author could not have created the new networks of a revision, or claimed its ports and images. */
function stackProblem(view: View, proposed: ProposedRevision, specs: readonly ServiceSpec[], author: Author) {
  const { stack, content } = proposed;
  const permissions = new Permissions(author.Grants);
  for (const { ID, Name, Spec } of content.Networks) {
    if (Spec === undefined || view.get('network', ID) !== undefined) continue;
    for (const required of networkRequirements(Spec)) {
      if (typeof required !== 'string') return `network ${Name} requires the admin role`;
      if (!permissions.allowsIn(stack, required)) return `network ${Name} requires ${required}`;
    }
  }
  const named = specs.filter((spec) => !isNewBuild(view, proposed, spec));
  try {
    checkPortClaims(view, permissions, stack, specs);
    checkImageOwners(view, permissions, stack, named);
    return undefined;
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    return plainMessageOf(error);
  }
}

/**
 * Reports whether the client of this request has built a service's image. The content then determines the tag, so no variable
 * has chosen it. A tag from an earlier record does not count, because an operator may have written that record.
 */
function isNewBuild(view: View, { stack, content }: ProposedRevision, spec: ServiceSpec): boolean {
  const image = imageReferenceOf(spec);
  if (content.Checkout?.Builds?.[spec.Name ?? '']?.Image !== image) return false;
  const tag = image.slice(image.lastIndexOf(':') + 1);
  const earlier = Object.values(baseRevision(view, stack)?.content.Checkout?.Builds ?? {});
  return earlier.every(({ Image = '' }) => !Image.includes(tag));
}
