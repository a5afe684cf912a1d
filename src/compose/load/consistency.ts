import { fail, quote, suggestion } from '../diagnostics.ts';
import { cut, own } from '../records.ts';
import type { ComposeFile, ComposeModel, ComposeService } from './schema.ts';
import { childOf, entriesOf, type KeyPath, locate, type Tree } from './tree.ts';

type Reject = (path: KeyPath, message: string) => never;

/**
 * Checks the rules that involve several keys, as Compose does.
 *
 * @param file The project before services and resources were dropped from it.
 */
export function checkConsistency(model: ComposeModel, file: ComposeFile, source: Tree): void {
  for (const [key, service] of Object.entries(model.services)) {
    const reject: Reject = (path, message) => fail(locate(source, ['services', key, ...path]), message);
    checkService(service, reject);
    checkLimits(service, reject);
    checkReferences(service, model, file, reject);
  }
  checkResources(file, source);
  dependencyOrder(model, source);
}

/**
 * Returns the keys of the services, each after those that it depends on, and otherwise in alphabetical order.
 *
 * @throws `compose-rejected` if the dependencies have a cycle.
 */
export function dependencyOrder({ services }: ComposeModel, source: Tree): readonly string[] {
  const ordered = new Set<string>();
  const waiting: string[] = [];
  const visit = (key: string) => {
    const service = own(services, key);
    if (service === undefined || ordered.has(key)) return;
    if (waiting.includes(key)) {
      const cycle = [...waiting.slice(waiting.indexOf(key)), key].join(' -> ');
      const at = locate(source, ['services', waiting.at(-1) ?? key, 'depends_on', key]);
      fail(at, `the services depend on each other: ${cycle}`);
    }
    waiting.push(key);
    for (const dependency of Object.keys(service.depends_on ?? {}).sort()) visit(dependency);
    waiting.pop();
    ordered.add(key);
  };
  for (const key of Object.keys(services).sort()) visit(key);
  return [...ordered];
}

function checkService(service: ComposeService, reject: Reject): void {
  const { build, platform } = service;
  if (service.image === undefined && build === undefined && service.provider === undefined)
    reject([], 'a service needs the key "image" or "build"');
  if (build?.dockerfile !== undefined && build.dockerfile_inline !== undefined)
    reject(['build', 'dockerfile_inline'], 'set either "dockerfile" or "dockerfile_inline"');
  if (platform !== undefined && build?.platforms?.includes(platform) === false)
    reject(['build', 'platforms'], `the list must include the service's platform ${quote(platform)}`);
  if (service.network_mode !== undefined && service.networks !== undefined)
    reject(['network_mode'], 'set either "network_mode" or "networks"');
  const [testKind = 'NONE'] = service.healthcheck?.test ?? [];
  if (!['CMD', 'CMD-SHELL', 'NONE'].includes(testKind))
    reject(['healthcheck', 'test'], 'the list must start with CMD, CMD-SHELL or NONE');
  for (const [index, { action, target }] of (service.develop?.watch ?? []).entries())
    if (target === undefined && action.startsWith('sync')) reject(['develop', 'watch', index], 'add a "target"');

  const targets = new Set(service.volumes?.map(({ target }) => target));
  for (const [index, entry] of (service.tmpfs ?? []).entries()) {
    const [target] = cut(entry, ':');
    if (targets.has(target)) reject(['tmpfs', index], `something else is mounted at ${quote(target)}`);
    targets.add(target);
  }
}

function checkLimits(service: ComposeService, reject: Reject): void {
  const { limits, reservations } = service.deploy?.resources ?? {};
  const synonyms = [
    ['cpus', 'limits.cpus', limits?.cpus],
    ['mem_limit', 'limits.memory', limits?.memory],
    ['pids_limit', 'limits.pids', limits?.pids],
    ['mem_reservation', 'reservations.memory', reservations?.memory],
  ] as const;
  for (const [key, synonym, value] of synonyms) {
    if (service[key] !== undefined && value !== undefined && service[key] !== value)
      reject([key], `this differs from deploy.resources.${synonym}; remove one of them`);
  }
}

function checkReferences(service: ComposeService, model: ComposeModel, file: ComposeFile, reject: Reject): void {
  const check = (section: Exclude<keyof ComposeModel, 'name'>, name: string, path: KeyPath) => {
    if (own<unknown>(model[section], name) !== undefined) return;
    if (own<unknown>(file[section], name) !== undefined)
      reject(path, `the service ${quote(name)} is in a profile that is not enabled; add --profile`);
    const hint = suggestion(name, Object.keys(file[section] ?? {}), '; define it there');
    reject(path, `${quote(name)} is not under the top-level key "${section}"${hint}`);
  };
  for (const section of ['networks', 'models'] as const)
    for (const name of Object.keys(service[section] ?? {})) check(section, name, [section, name]);
  for (const section of ['secrets', 'configs'] as const)
    for (const [index, { source }] of (service[section] ?? []).entries()) check(section, source, [section, index]);
  for (const [index, { type, source }] of (service.volumes ?? []).entries())
    if (type === 'volume' && source !== undefined) check('volumes', source, ['volumes', index]);
  for (const [index, link] of (service.links ?? []).entries()) {
    const [name] = cut(link, ':');
    if (own(service.depends_on, name)?.required) check('services', name, ['links', index]);
  }
  for (const [name, { required }] of Object.entries(service.depends_on ?? {}))
    if (required || own(file.services, name) === undefined) check('services', name, ['depends_on', name]);
  for (const [index, { source }] of (service.build?.secrets ?? []).entries())
    check('secrets', source, ['build', 'secrets', index]);
  checkBuildContexts(service, model, reject);
}

function checkBuildContexts(service: ComposeService, model: ComposeModel, reject: Reject): void {
  for (const [name, context] of Object.entries(service.build?.additional_contexts ?? {})) {
    const [, other] = /^service:(.*)/.exec(context) ?? [];
    if (other !== undefined && own(model.services, other)?.build === undefined)
      reject(['build', 'additional_contexts', name], `there is no service ${quote(other)} with the key "build"`);
  }
}

function checkResources(file: ComposeFile, source: Tree): void {
  for (const [key, volume] of Object.entries(file.volumes ?? {})) {
    const setting = (['driver', 'driver_opts', 'labels'] as const).find((name) => volume?.[name] !== undefined);
    if (volume?.external && setting !== undefined)
      fail(locate(source, ['volumes', key, setting]), 'an external volume exists already, so it takes no settings');
  }
  const origins = { secrets: ['file', 'environment'], configs: ['file', 'environment', 'content'] };
  for (const section of ['secrets', 'configs'] as const) {
    for (const [key, tree] of entriesOf(childOf(source, section))) {
      const count = origins[section].filter((name) => childOf(tree, name) !== undefined).length;
      const isProvided = own(file[section], key)?.external || childOf(tree, 'driver') !== undefined;
      if (count > 1 || (count === 0 && !isProvided))
        fail(tree.at, `set exactly one of ${origins[section].join(', ')} and external`);
    }
  }
}
