/** What a deployment does differently for a preview. See docs/design/previews.md. */

import type { Instant } from '../../../../../base/index.ts';
import {
  advise,
  COMMAND,
  cloneId,
  type Explanation,
  isReservedForPreviews,
  MAX_CLONE_LIFETIME_MS,
  MAX_PREVIEW_STACK_LENGTH,
  nameInPreview,
  type PayloadKind,
  type PreviewSettings,
  parentStackOf,
  parsePreviewStack,
  payloadKey,
  type RevisionContent,
  type StackRequest,
  type StoredStack,
  stackId,
  stackOfClone,
} from '../../../../../model/index.ts';
import { roleOfStack, type View } from '../../../../../store/index.ts';
import { controlError } from '../../../../errors.ts';
import { timeOfDay } from '../../../../runtime/write-context.ts';
import type { Payload } from '../../../../services/rotated/index.ts';
import { baseRevision, latestRecord, servicesOfStack, withLatestRecord } from '../../revisions/lookup.ts';
import { seriesName } from '../../revisions/payload-versions.ts';
import { stopDeployment } from '../../rollout/fail-deployment.ts';
import { stackOf } from '../../stack-of.ts';
import type { PlanInputs } from '../inputs.ts';
import type { ProposedRevision } from '../proposed-revision.ts';

/**
 * The most previews of one stack that can own objects before their first revision. A preview's images and data are
 * uploaded before that revision, and the leftovers of a failed attempt stay for an hour. They do not count against the
 * stack's limit of previews, because they would then block others.
 */
const MAX_UNDEPLOYED_PREVIEWS = 20;

const refused = (reason: Explanation) => controlError('preview-refused', { reason });

/** Reports whether a preview has been removed. It stays in the store until its volumes are deleted. */
export const isRemoved = (stack: StoredStack): boolean => latestRecord(stack).Origin === 'removal';

/** Reports whether a stack is a preview or a clone. */
export function isPreview(view: View, stack: string | undefined): boolean {
  return roleOfStack(view, stack) !== 'application';
}

/** Returns the previews of a stack that have not been removed. Its clones do not count. */
export function previewsOf(view: View, parent: string): StoredStack[] {
  return [...view.find('stack', 'parent', parent)].filter(
    (stack) => !isRemoved(stack) && !stackOfClone(stack.Spec.Name),
  );
}

/**
 * Reports whether the objects with a stack's label can only have been prepared for a preview. A stack from before version 0.5 could have
 * such a name too, and its data must never expire.
 */
export function isUndeployedPreview(view: View, stack: string): boolean {
  const isExpected =
    stackOfClone(stack) === undefined
      ? view.get('stack', stackId(parentStackOf(stack) ?? ''))?.Previews !== undefined
      : view.get('clone', cloneId(stack)) !== undefined;
  return isExpected && view.get('stack', stackId(stack)) === undefined && servicesOfStack(view, stack).size === 0;
}

/**
 * Returns the stacks that own any object of a kind that is created before a revision, such as a network or a secret. It
 * reads all such objects.
 */
export function stacksWithPreparations(view: View): Set<string> {
  const stacks = [
    ...[...view.list('network'), ...view.list('secret'), ...view.list('config')].map(stackOf),
    ...Array.from(view.list('volumeRecord'), ({ Stack }) => Stack),
    ...[...view.list('imageUpload'), ...view.list('registryLogin')].map(({ Spec }) => Spec.Stack),
  ];
  return new Set(stacks.filter((stack) => stack !== undefined));
}

function checkUndeployedLimit(view: View, parent: string, stack: string): void {
  const undeployed = [...stacksWithPreparations(view)].filter(
    (name) => parentStackOf(name) === parent && isUndeployedPreview(view, name),
  );
  if (undeployed.length >= MAX_UNDEPLOYED_PREVIEWS && !undeployed.includes(stack))
    throw refused(
      `${undeployed.length} previews of ${parent} have images or other objects, but were never deployed; the cluster removes those after an hour`,
    );
}

/**
 * Returns the settings that allow a preview to be deployed now, or `undefined` for an ordinary stack.
 *
 * @throws {RucheError} `preview-refused` if the name is invalid, if previews are not enabled, or at their limit. `stack-conflict` during
 *   its removal.
 */
export function admitPreview(view: View, stack: string): PreviewSettings | undefined {
  if (!isReservedForPreviews(stack)) return undefined;
  if (stackOfClone(stack) !== undefined)
    throw refused(`${stack} is the name of a clone, which only the cluster can change`);
  const parent = parentStackOf(stack);
  const stored = view.get('stack', stackId(stack));
  if (parent === undefined)
    throw refused(
      `${stack} is not a valid name for a preview, which has lowercase letters, digits and single hyphens, and at most ${MAX_PREVIEW_STACK_LENGTH} characters together with its stack`,
    );
  const isOrdinaryStack = stored === undefined ? servicesOfStack(view, stack).size > 0 : stored.Preview === undefined;
  if (isOrdinaryStack)
    throw refused(`the stack ${stack} is not a preview, but its name is reserved for one; use another name`);
  const settings = view.get('stack', stackId(parent))?.Previews;
  if (!settings?.Enabled)
    throw refused(
      advise`previews of ${parent} are not enabled; an administrator can run: ${{ Kind: 'enable-previews', Stack: parent }}`,
    );
  if (stored !== undefined && isRemoved(stored)) {
    const cause = stored.Preview?.RemovalError ?? 'try again in a moment';
    throw controlError('stack-conflict', { reason: `the preview ${stack} is still being removed: ${cause}` });
  }
  if (stored === undefined && previewsOf(view, parent).length >= settings.Limit)
    throw refused(
      advise`the stack ${parent} has reached its limit of previews (${settings.Limit}); remove one of those that "${{ Kind: 'list-stacks' }}" lists with "${COMMAND.stackRm} --preview", or ask an administrator to raise the limit`,
    );
  if (stored === undefined) checkUndeployedLimit(view, parent, stack);
  return settings;
}

/**
 * Returns two fields of the stored stack for a new revision. `Preview` is set if the stack is itself a preview, which
 * is a temporary copy of another stack, and has its expiry. `Previews` has the settings for previews of this stack.
 *
 * @throws {RucheError} As `admitPreview` does.
 */
export function previewFields(
  { view, stack, origin, kept }: ProposedRevision,
  { now, volumeSteps = [] }: Pick<PlanInputs, 'now' | 'volumeSteps'>,
): Pick<StoredStack, 'Preview' | 'Previews'> {
  const { Preview, Previews } = view.get('stack', stackId(stack)) ?? {};
  if (origin === 'removal') {
    if (isUndeployedPreview(view, stack)) return { Preview: { ExpiresAt: now } };
    return { ...(Preview && { Preview }), ...(Previews && { Previews: settingsAfterRemoval(Previews) }) };
  }
  // The authorization of every request calls `admitPreview`, so only the leader deploys a clone.
  if (stackOfClone(stack) !== undefined) return { Preview: Preview ?? { ExpiresAt: now + MAX_CLONE_LIFETIME_MS } };
  const settings = admitPreview(view, stack);
  if (settings === undefined) return Previews === undefined ? {} : { Previews };
  const isComplete = Preview?.IsComplete ?? (origin === 'deploy' && kept === undefined && volumeSteps.length === 0);
  return { Preview: { ExpiresAt: now + settings.TTLSeconds * 1_000, ...(isComplete && { IsComplete: true }) } };
}

/**
 * Disables the previews of a stack that is removed, and withdraws their privileges. A later stack of the same name must
 * not share anything with previews unless an administrator decides so again.
 */
function settingsAfterRemoval({ Allow: _withdrawn, ...settings }: PreviewSettings): PreviewSettings {
  return { ...settings, Enabled: false };
}

/**
 * Aborts the deployment in progress of a preview that is being removed, because a pull request can be closed at any
 * time.
 *
 * @param user Who removes the preview. For an eviction, this is the only explanation that the deploying client sees.
 */
export function endForRemoval(view: View, stack: StoredStack, now: Instant, user: string | undefined): StoredStack {
  if (stack.Deployment.Phase === 'ended') return stack;
  const Message = user === undefined ? 'the preview was removed' : `the preview was removed by ${user}`;
  const stopped = stopDeployment(stack, { Message }, 'It was not rolled back.');
  return withLatestRecord(stopped, { State: stopped.Deployment.Result ?? 'failed', EndedAt: timeOfDay(view, now) });
}

/** Returns the stack whose variables and untracked files a deployment of `stack` gets. */
export const inputStackOf = (stack: string): string => parentStackOf(stack) ?? stack;

/**
 * Returns the revision from which a deployment takes what its checkout lacks. For a preview, that is always the running revision of
 * its stack, so it follows new secrets. Only the builds can be the preview's own.
 */
export function inputRevision(view: View, stack: string): ReturnType<typeof baseRevision> {
  const preview = parsePreviewStack(stack);
  const base = baseRevision(view, preview?.parent ?? stack);
  if (preview === undefined || base === undefined) return base;
  const { Checkout, Inputs } = base.content;
  const own = baseRevision(view, stack)?.content;
  const ownBuilds = own?.Checkout?.Builds ?? {};
  const inheritedBuilds = Object.entries(Checkout?.Builds ?? {}).map(
    ([service, record]) => [nameInPreview(preview, service), record] as const,
  );
  const renameKey = (key: string) =>
    isBuildKey(key) ? buildKey(nameInPreview(preview, key.slice(BUILD_KEY_PREFIX.length))) : key;
  // If two groups have a key, the later one counts.
  const Groups = [
    ...(Inputs?.Groups ?? []).map(({ Authors, Keys }) => ({ Authors, Keys: Keys.map(renameKey) })),
    ...(own?.Inputs?.Groups ?? []).map(({ Authors, Keys }) => ({ Authors, Keys: Keys.filter(isBuildKey) })),
  ];
  const content: RevisionContent = {
    ...base.content,
    Checkout: { ...Checkout, Builds: { ...Object.fromEntries(inheritedBuilds), ...ownBuilds } },
    Inputs: { Groups, VariablesGeneration: Inputs?.VariablesGeneration ?? 0 },
  };
  return { number: base.number, content };
}

const BUILD_KEY_PREFIX = 'build ';
const isBuildKey = (key: string) => key.startsWith(BUILD_KEY_PREFIX);

/** Returns the key under which a revision records the authors of a service's image. */
export const buildKey = (service: string): string => BUILD_KEY_PREFIX + service;

/**
 * Returns the secret or config whose content a request keeps by sending none. A preview has other names than its stack, so it finds
 * the object by the path of its untracked file.
 *
 * @param base The content of `inputRevision`.
 */
export function findKeptPayload(
  view: View,
  stack: string,
  base: RevisionContent | undefined,
  { Checkout }: StackRequest,
  { kind, name }: { readonly kind: PayloadKind; readonly name: string },
): Payload | undefined {
  const path = Checkout?.PayloadFiles?.[payloadKey(kind, name)];
  const hasParent = parentStackOf(stack) !== undefined;
  const isMatch = (object: Payload) =>
    hasParent
      ? path !== undefined && base?.Checkout?.PayloadFiles?.[payloadKey(kind, seriesName(object))] === path
      : seriesName(object) === name;
  // External objects are left out, because a user may have lost the privilege to use them.
  return base?.Payloads.filter(({ Kind, External }) => Kind === kind && !External)
    .flatMap(({ ID }): Payload | [] => view.get(kind, ID) ?? [])
    .find((object) => object.Internal.VersionOf !== undefined && isMatch(object));
}
