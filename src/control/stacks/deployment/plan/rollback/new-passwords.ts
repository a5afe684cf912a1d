/**
 * A user changes a password in the database first, and deploys it afterward. A rollback to the services as they were would
 * lock the clients out, so the fallback of that release gets the new password. See docs/design/databases.md.
 */
import {
  type ContainerSpec,
  equalCanonical,
  type PayloadFile,
  payloadFiles,
  payloadReader,
  payloadText,
  type ServiceSpec,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { payloadsOf } from '../../../../services/rotated/index.ts';
import { matchesRevision } from '../../revisions/compare.ts';
import { declaredSpecs, withDeclaredSpecs } from '../../revisions/declared-specs.ts';
import { mergeObjects } from '../../revisions/live-content.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import type { Fallback } from './fallback.ts';

/** The server of a database rejects the password `before` of an account, and accepts `after`. */
export interface ReplacedPassword {
  readonly before: string;
  readonly after: string;
}

/** Bounds the time to compare two files, which grows with the product of their size and this length. */
const MAX_PASSWORD_CHARACTERS = 1024;

/** Reports whether the second of two values is the first one with new passwords. */
type Comparison = (older: string, newer: string) => boolean;

/** Gives a fallback those variables, arguments and files of the release that differ from its own only in a password. */
export function withNewPasswords(
  { view, stack, content }: ProposedRevision,
  fallback: Fallback | undefined,
  passwords: readonly ReplacedPassword[] = [],
): Fallback | undefined {
  if (fallback === undefined || passwords.length === 0) return fallback;
  // A changed fallback is stored as a record of the running services, which protects their data from an older image.
  if (fallback.number !== undefined && !matchesRevision(view, stack, fallback.content)) return fallback;

  const released = new Map(content.Services.map(({ Spec }) => [Spec.Name, Spec]));
  const compare: Comparison = (older, newer) => differsOnlyInPasswords(older, newer, passwords);
  const Services = fallback.content.Services.map((service) => ({
    ...service,
    Spec: mergeSpec(view, service.Spec, released.get(service.Spec.Name), compare),
  }));
  if (equalCanonical(Services, fallback.content.Services)) return fallback;

  const used = new Set(Services.flatMap(({ Spec }) => payloadsOf(view, Spec)).map(({ ID }) => ID));
  const Payloads = mergeObjects(fallback.content.Payloads, content.Payloads).filter(({ ID }) => used.has(ID));
  const merged = withDeclaredSpecs({ ...fallback.content, Services, Payloads }, declaredSpecs(fallback.content));
  return { ...fallback, number: undefined, content: merged };
}

/** Returns the line of a plan about the result of `withNewPasswords`, if that has changed the fallback. */
export function describeNewPasswords(original: Fallback | undefined, result: Fallback | undefined): string[] {
  if (result === original) return [];
  return ['The database already has the new password, so a rollback of this release keeps it.'];
}

function mergeSpec(view: View, spec: ServiceSpec, released: ServiceSpec | undefined, compare: Comparison): ServiceSpec {
  const older = spec.TaskTemplate?.ContainerSpec ?? {};
  const newer = released?.TaskTemplate?.ContainerSpec ?? {};
  const ContainerSpec = { ...older, ...mergeTexts(older, newer, compare), ...mergeFiles(view, older, newer, compare) };
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } };
}

function mergeTexts(older: ContainerSpec, newer: ContainerSpec, compare: Comparison): ContainerSpec {
  const choose = (text: string, other: string | undefined) =>
    other !== undefined && compare(text, other) ? other : text;
  const byPosition = (texts: readonly string[], others: readonly string[] = []) =>
    texts.map((text, at) => choose(text, others[at]));
  const nameOf = (entry: string) => entry.split('=', 1)[0];
  const variables = new Map(newer.Env?.map((entry) => [nameOf(entry), entry]));
  const { Env, Command, Args, Healthcheck } = older;
  return {
    ...(Env && { Env: Env.map((entry) => choose(entry, variables.get(nameOf(entry)))) }),
    ...(Command && { Command: byPosition(Command, newer.Command) }),
    ...(Args && { Args: byPosition(Args, newer.Args) }),
    ...(Healthcheck?.Test && {
      Healthcheck: { ...Healthcheck, Test: byPosition(Healthcheck.Test, newer.Healthcheck?.Test) },
    }),
  };
}

function mergeFiles(view: View, older: ContainerSpec, newer: ContainerSpec, compare: Comparison): ContainerSpec {
  const read = payloadReader(view);
  const byPath = new Map(payloadFiles(newer).map((file) => [file.path, file]));
  const successors = new Map<string, PayloadFile>();
  for (const file of payloadFiles(older)) {
    const other = byPath.get(file.path);
    if (other?.kind !== file.kind || other.id === file.id) continue;
    const [before, after] = [read(file), read(other)];
    if (before === undefined || before.IsTemplate !== after?.IsTemplate) continue;
    if (compare(payloadText(before), payloadText(after))) successors.set(file.id, other);
  }
  const Secrets = older.Secrets?.map((reference) => {
    const file = successors.get(reference.SecretID ?? '');
    return file === undefined ? reference : { ...reference, SecretID: file.id, SecretName: file.name };
  });
  const Configs = older.Configs?.map((reference) => {
    const file = successors.get(reference.ConfigID ?? '');
    return file === undefined ? reference : { ...reference, ConfigID: file.id, ConfigName: file.name };
  });
  return { ...(Secrets && { Secrets }), ...(Configs && { Configs }) };
}

/**
 * Reports whether two texts differ, but only where the first has an old password and the second its replacement, also as
 * part of a URL. A search and replace would go wrong for `postgres://postgres:postgres@db`.
 */
export function differsOnlyInPasswords(older: string, newer: string, passwords: readonly ReplacedPassword[]): boolean {
  const isUsable = (password: string) => password !== '' && password.length <= MAX_PASSWORD_CHARACTERS;
  const inUrl = (password: string) => encodeURIComponent(password.toWellFormed());
  const forms = passwords
    .filter(({ before, after }) => isUsable(before) && isUsable(after))
    .flatMap((plain) => [plain, { before: inUrl(plain.before), after: inUrl(plain.after) }])
    // One password can start with another.
    .sort((a, b) => b.before.length + b.after.length - a.before.length - a.after.length);
  let [olderAt, newerAt] = [0, 0];
  while (olderAt < older.length || newerAt < newer.length) {
    const form = forms.find(
      ({ before, after }) => older.startsWith(before, olderAt) && newer.startsWith(after, newerAt),
    );
    if (form === undefined && older[olderAt] !== newer[newerAt]) return false;
    olderAt += form?.before.length ?? 1;
    newerAt += form?.after.length ?? 1;
  }
  return older !== newer;
}
