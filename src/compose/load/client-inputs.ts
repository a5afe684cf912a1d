/** Applies the rule of `trust.ts` to what the client reads, builds or sends after a project is loaded. */
import type { ComposeModel } from './schema.ts';
import { childOf, entriesOf, itemsOf, type Tree, textOf } from './tree.ts';
import { requireTrustedTree } from './trust.ts';

/** The options of a deployment that change what the client does with a project. */
export interface ClientOptions {
  /** The client ignores the key `build`. */
  readonly skipsBuilds?: boolean;
  /** The client sends its login for the registry of each image. */
  readonly sendsRegistryLogins?: boolean;
}

/** Checks the builds, images, secrets and configs of the enabled services. Nothing has been read on their behalf yet. */
export function checkClientInputs(model: ComposeModel, source: Tree, options: ClientOptions): void {
  for (const key of Object.keys(model.services)) {
    const service = childOf(childOf(source, 'services'), key);
    const build = options.skipsBuilds ? undefined : childOf(service, 'build');
    if (build !== undefined) checkBuild(service, build);
    if (options.sendsRegistryLogins) requireTrustedTree(childOf(service, 'image'), 'which of your logins is sent');
    checkReferences(model, 'secrets', itemsOf(childOf(service, 'secrets')));
    checkReferences(model, 'configs', itemsOf(childOf(service, 'configs')));
    checkRouteSecrets(model, source, childOf(childOf(service, 'deploy'), 'labels'));
  }
  for (const section of ['secrets', 'configs'] as const)
    for (const [key, { file, environment }] of Object.entries(model[section] ?? {})) {
      if (file === undefined && environment === undefined) continue;
      const definition = childOf(childOf(source, section), key);
      requireTrustedTree(childOf(definition, 'file'), 'a file on this machine');
      requireTrustedTree(childOf(definition, 'external'), 'what this machine sends');
    }
}

/** Arguments count too, because a Dockerfile can use them in `FROM`, `COPY` and `RUN`. */
function checkBuild(service: Tree | undefined, build: Tree): void {
  const choice = 'what this machine builds';
  for (const [key, value] of entriesOf(build)) if (key !== 'labels') requireTrustedTree(value, choice);
  // The result replaces any image of that name on the user's Docker, and other builds can start from it.
  requireTrustedTree(childOf(service, 'image'), 'the name of an image on this machine');
  requireTrustedTree(childOf(service, 'pull_policy'), choice);
  requireTrustedTree(childOf(service, 'platform'), choice);
}

function checkReferences(model: ComposeModel, section: 'secrets' | 'configs', references: readonly Tree[]): void {
  for (const reference of references) {
    const key = childOf(reference, 'source');
    if (!model[section]?.[textOf(key) ?? '']?.external) requireTrustedTree(key, 'what this machine sends');
  }
}

/** A secret that no service mounts is sent if a label of a route has its name. */
function checkRouteSecrets(model: ComposeModel, source: Tree, labels: Tree | undefined): void {
  for (const [label, value] of entriesOf(labels)) {
    if (!/^ruche\.http\.(.*\.)?(tls|basic-auth)$/.test(label)) continue;
    for (const [key, { name, external }] of Object.entries(model.secrets ?? {})) {
      if (external || !textOf(value)?.includes(name)) continue;
      requireTrustedTree(value, 'what this machine sends');
      requireTrustedTree(childOf(childOf(childOf(source, 'secrets'), key), 'name'), 'what this machine sends');
    }
  }
}
