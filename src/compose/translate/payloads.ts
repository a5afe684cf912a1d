import { compareText, formatBytes } from '../../base/index.ts';
import {
  acceptConfigSpec,
  acceptSecretSpec,
  type ContainerSpec,
  maxPayloadBytes,
  type PayloadKind,
  routeSecretNames,
} from '../../model/index.ts';
import { quote } from '../diagnostics.ts';
import { resolvePath } from '../files.ts';
import type { ComposeFileReference, ComposePayload, ComposeService } from '../load/schema.ts';
import { compact, own, unlessEmpty } from '../records.ts';
import type { Place, Translation } from './context.ts';
import { secretName } from './names.ts';
import type { StackPayload } from './stack.ts';

const DEFAULT_MODE = '0444';

/** A secret or config as a file in a container. */
export interface PayloadUse {
  readonly kind: PayloadKind;
  readonly name: string;
  readonly file: { readonly Name: string; readonly UID: string; readonly GID: string; readonly Mode: number };
}

/** The secrets and configs that the services of a stack use. */
export class Payloads {
  private readonly translation: Translation;
  private readonly byName = { secret: new Map<string, StackPayload>(), config: new Map<string, StackPayload>() };
  /** Identifies where the content of each `KIND NAME` comes from. */
  private readonly owners = new Map<string, string>();

  constructor(translation: Translation) {
    this.translation = translation;
  }

  list(kind: PayloadKind): StackPayload[] {
    return [...this.byName[kind].values()].sort((a, b) => compareText(a.name, b.name));
  }

  /**
   * Adds a payload when it is first used.
   *
   * @param owner Identifies the definition. Two definitions may not have the same name.
   * @param create Returns `undefined` after it has reported a problem.
   */
  add(kind: PayloadKind, name: string, owner: string, place: Place, create: () => StackPayload | undefined): void {
    place.spend('bytes', name.length);
    const earlier = this.owners.get(`${kind} ${name}`);
    if (earlier !== undefined) {
      if (earlier !== owner) place.reject('invalid', `two ${kind}s have the name ${quote(name)}; rename one of them`);
      return;
    }
    this.owners.set(`${kind} ${name}`, owner);
    const payload = create();
    if (payload !== undefined) this.byName[kind].set(name, payload);
  }

  /** Translates the keys `secrets` and `configs` of a service. */
  usedBy(service: ComposeService, place: Place): PayloadUse[] {
    return (['secret', 'config'] as const).flatMap((kind) =>
      (service[`${kind}s`] ?? []).flatMap((reference, index) =>
        this.use(kind, reference, place.key(`${kind}s`, index)),
      ),
    );
  }

  /** Adds the secrets of the project that the routes in a service's labels name. No task needs to mount them. */
  addRouteSecrets(Labels: Readonly<Record<string, string>> = {}): void {
    const names = routeSecretNames({ Labels });
    if (names.length === 0) return;
    for (const [key, definition] of Object.entries(this.translation.model.secrets ?? {}))
      if (names.includes(definition.name)) this.addDefinition('secret', key, definition);
  }

  /** Returns the payload's name on the cluster. */
  private addDefinition(kind: PayloadKind, key: string, definition: ComposePayload): string {
    const name = secretName(definition.name);
    const place = this.translation.root.key(`${kind}s`, key);
    const owner = definition.external ? 'external' : `key ${key}`;
    this.add(kind, name, owner, place, () => translatePayload(kind, { ...definition, name }, place));
    return name;
  }

  private use(kind: PayloadKind, reference: ComposeFileReference, at: Place): PayloadUse[] {
    const { source, uid = '0', gid = '0', mode = DEFAULT_MODE } = reference;
    const definition = own(this.translation.model[`${kind}s`], source);
    if (definition === undefined) return [];
    const name = this.addDefinition(kind, source, definition);
    // Compose and `docker stack deploy` spell the default target differently, and a different spec would restart tasks.
    const target = at.key('target').written === undefined ? source : (reference.target ?? source);
    const Mode = Number.parseInt(mode, 8);
    if (Mode > 0o777) at.key('mode').reject('invalid', 'write the mode as an octal number up to 0777, such as 0440');
    return [{ kind, name, file: { Name: target, UID: uid, GID: gid, Mode } }];
  }
}

/** Returns the references of a container, in the order of `docker stack deploy`. */
export function payloadReferences(uses: readonly PayloadUse[]): ContainerSpec {
  const sorted = (kind: PayloadKind) =>
    uses.filter((use) => use.kind === kind).sort((a, b) => compareText(a.name, b.name));
  return compact<ContainerSpec>({
    Secrets: unlessEmpty(sorted('secret').map(({ name, file }) => ({ SecretName: name, File: file }))),
    Configs: unlessEmpty(sorted('config').map(({ name, file }) => ({ ConfigName: name, File: file }))),
  });
}

function translatePayload(kind: PayloadKind, definition: ComposePayload, place: Place): StackPayload | undefined {
  const { name, external, labels, template_driver, ...origin } = definition;
  if (external) {
    for (const key of Object.keys(definition).filter((key) => !/^(name$|external$|x-)/.test(key)))
      place.key(key).warn(`This key has no effect, because the ${kind} is external.`);
    return { kind: 'external', name };
  }
  if (origin.driver !== undefined || origin.driver_opts !== undefined) {
    place.key('driver').reject('unsupported', 'secret drivers are not supported; use a file or a variable');
    return undefined;
  }
  const spec = {
    Name: name,
    Labels: place.translation.labels(labels),
    ...(template_driver !== undefined && { Templating: { Name: template_driver } }),
  };
  // The size of the real content is checked below, with a message that names its origin.
  place.check(() => (kind === 'secret' ? acceptSecretSpec : acceptConfigSpec)({ ...spec, Data: 'AA==' }));
  const found = contentOf(kind, definition, place);
  if (found === undefined) return undefined;
  const { length } = found.content;
  if (length > 0 && length <= maxPayloadBytes[kind]) return { kind: 'managed', name, spec, ...found };
  const limit = formatBytes(maxPayloadBytes[kind] + 1);
  place.reject('invalid', `a ${kind} cannot be empty, and it must be smaller than ${limit}`);
  return undefined;
}

function contentOf(kind: PayloadKind, { file, environment, content = '' }: ComposePayload, place: Place) {
  if (file !== undefined) {
    const bytes = readContent(resolvePath('/', file), maxPayloadBytes[kind], place.key('file'));
    return bytes && ({ origin: 'file', content: bytes, file: resolvePath('/', file) } as const);
  }
  const encode = (text: string) => {
    place.spend('bytes', text.length);
    return new TextEncoder().encode(text);
  };
  if (environment === undefined) return { origin: 'content', content: encode(content) } as const;
  const { written } = place.key('environment');
  const value = written?.kind === 'scalar' ? written.variableValue : undefined;
  if (value !== undefined) return { origin: 'variable', content: encode(value) } as const;
  place.key('environment').reject('missing-variable', `the variable ${quote(environment)} is not set`);
  return undefined;
}

/** Reads a file of the project, or reports a problem and returns `undefined`. */
export function readContent(path: string, maxBytes: number, place: Place): Uint8Array | undefined {
  const { files } = place.translation;
  const info = files.stat(path);
  if (info === undefined) place.reject('missing-file', `the file ${path} does not exist`);
  else if (info.kind !== 'file') place.reject('invalid', `${path} is not a regular file`);
  else if (info.sizeBytes > maxBytes) place.reject('too-large', `${path} is larger than ${formatBytes(maxBytes)}`);
  else {
    place.spend('bytes', info.sizeBytes);
    return files.read(path);
  }
  return undefined;
}
