/** Adapts a project to what a manager accepts from a preview. See docs/design/previews.md. */
import { formatBytes, formatList } from '../../base/index.ts';
import {
  COMMAND,
  commonDomain,
  DEFAULT_PREVIEW_TASK_BYTES,
  findLabel,
  formatDuration,
  hasDependentReplicas,
  hostInPreview,
  hostInPreviewDomain,
  isLabelAllowedInPreviews,
  isReservedLabel,
  MAX_PREVIEW_STOP_GRACE_MS,
  msToNanos,
  nameInPreview,
  type PreviewName,
  parseDuration,
  parseRouteHost,
  previewStackName,
} from '../../model/index.ts';
import { located, type Note } from '../diagnostics.ts';
import type { Project } from '../load/project.ts';
import type { ComposeModel, ComposeNetwork, ComposePayload, ComposeService, ComposeVolume } from '../load/schema.ts';
import { type KeyPath, locate } from '../load/tree.ts';
import { compact, mapValues, own } from '../records.ts';
import { isServedByDomain, withDomainRoutes } from './domain.ts';

type Labels = Readonly<Record<string, string>>;

const HOST_LABEL = /^ruche\.http\.([^.]+\.)?host$/;
const REDIRECT_LABEL = /^ruche\.http\.([^.]+\.)?redirect-from$/;
/** These labels name other services, with or without the prefix of their stack. */
const SERVICE_LABEL = /^ruche\.(placement\.(with|apart)|http\.([^.]+\.)?forward-auth)$/;

/**
 * Returns a small copy of a project that shares no volume, network, port or host name with the original.
 *
 * @param domain The domain that an administrator has set for the previews of the stack.
 */
export function asPreview(project: Project, name: string, domain?: string): Project {
  const routed = { ...project, model: withDomainRoutes(project.model) };
  const converter = new PreviewConverter(routed, { parent: project.model.name, name }, domain);
  return { ...project, model: converter.convert(), notes: [...project.notes, ...converter.notes] };
}

class PreviewConverter {
  readonly notes: Note[] = [];
  readonly #project: Project;
  readonly #preview: PreviewName;
  readonly #domain: string | undefined;
  /** The part of the project's host names that the preview's domain replaces. */
  readonly #hostSuffix: string;

  constructor(project: Project, preview: PreviewName, domain: string | undefined) {
    this.#project = project;
    this.#preview = preview;
    this.#domain = domain;
    this.#hostSuffix = commonDomain(hostsOf(project.model));
  }

  convert(): ComposeModel {
    const { model } = this.#project;
    const { services, networks, volumes, secrets, configs } = model;
    if (this.#project.variableUsage.usesProjectName)
      this.#note(
        ['services'],
        `COMPOSE_PROJECT_NAME is ${model.name} in a preview too. To keep a name apart from the stack's, add RUCHE_PREVIEW.`,
      );
    const unlimited = Object.entries(services).flatMap(([key, service]) => (hasMemoryLimit(service) ? [] : key));
    if (unlimited.length > 0)
      this.#note(
        ['services'],
        `A preview limits each task of ${formatList(unlimited)} to ${formatBytes(DEFAULT_PREVIEW_TASK_BYTES)} of memory. To change that, set mem_limit.`,
      );
    return compact<ComposeModel>({
      ...model,
      'x-ruche': undefined,
      name: previewStackName(this.#preview.parent, this.#preview.name),
      services: mapValues(services, (service, key) => this.#service(service, key)),
      networks:
        networks &&
        mapValues(networks, (network, key) => this.#unlabeled(this.#network(network, key), ['networks', key])),
      volumes:
        volumes && mapValues(volumes, (volume, key) => this.#unlabeled(this.#volume(volume, key), ['volumes', key])),
      secrets: secrets && mapValues(secrets, (secret, key) => this.#unlabeled(this.#payload(secret), ['secrets', key])),
      configs: configs && mapValues(configs, (config, key) => this.#unlabeled(this.#payload(config), ['configs', key])),
    });
  }

  #service(service: ComposeService, key: string): ComposeService {
    const { deploy, labels, ports } = service;
    if (ports?.some((port) => !isServedByDomain(this.#project.model, port)))
      this.#note(['services', key, 'ports'], `A preview publishes no ports. Use a route or "${COMMAND.portForward}".`);
    if (service.pre_stop !== undefined)
      this.#note(['services', key, 'pre_stop'], 'A preview stops without these commands, so that it delays no drain.');
    if (service.gpus !== undefined || deploy?.resources?.reservations?.devices !== undefined)
      this.#note(['services', key], 'A preview reserves nothing, so it runs without GPUs.');
    const omitted = Object.keys({ ...labels, ...deploy?.labels }).filter((label) => !isKept(label));
    if (omitted.length > 0) this.#note(['services', key], `A preview runs without the labels ${formatList(omitted)}.`);
    const limits = deploy?.resources?.limits;
    const isSingle = canRunAlone(service);
    const replicas = deploy?.replicas ?? service.scale;
    return compact<ComposeService>({
      ...service,
      volumes: service.volumes?.map((mount, index) => {
        const path = ['services', key, 'volumes', index];
        return mount.volume === undefined ? mount : { ...mount, volume: this.#unlabeled(mount.volume, path) };
      }),
      ports: undefined,
      scale: undefined,
      gpus: undefined,
      mem_reservation: undefined,
      memswap_limit: undefined,
      pre_stop: undefined,
      stop_grace_period: limitStopGrace(service.stop_grace_period),
      labels: labels && withoutExcluded(labels),
      deploy: compact<NonNullable<ComposeService['deploy']>>({
        ...deploy,
        resources: limits && { limits },
        mode: deploy?.mode?.replace(/^global/, 'replicated'),
        replicas: replicas !== undefined && isSingle ? Math.min(replicas, 1) : replicas,
        labels: deploy?.labels && this.#serviceLabels(deploy.labels),
      }),
    });
  }

  #serviceLabels(labels: Labels): Labels {
    const converted = mapValues(withoutExcluded(labels), (value, label) => this.#labelValue(label, value));
    // Without its schedule, a job would run in every deployment.
    return own(labels, 'ruche.cron.schedule') === undefined
      ? converted
      : { ...converted, 'ruche.cron.suspend': 'true' };
  }

  #labelValue(label: string, value: string): string {
    const entries = splitList(value);
    if (HOST_LABEL.test(label) || REDIRECT_LABEL.test(label))
      return splitHosts(value)
        .map((host) => this.#host(host))
        .join(',');
    if (SERVICE_LABEL.test(label)) return entries.map((entry) => this.#serviceReference(entry)).join(',');
    if (!label.startsWith('ruche.http.')) return value;
    const secret = Object.values(this.#project.model.secrets ?? {}).find((each) => value === `secret:${each.name}`);
    return secret === undefined ? value : `secret:${this.#payload(secret).name}`;
  }

  #host(host: string): string {
    const { name } = this.#preview;
    if (this.#domain === undefined) return hostInPreview(name, host);
    return hostInPreviewDomain(name, host, this.#domain, this.#hostSuffix);
  }

  #serviceReference(text: string): string {
    const scheme = text.startsWith('http://') ? 'http://' : '';
    const target = text.slice(scheme.length);
    return target.startsWith(`${this.#preview.parent}_`) ? scheme + nameInPreview(this.#preview, target) : text;
  }

  #network({ name, external, ipam, driver, driver_opts, ...rest }: ComposeNetwork, key: string): ComposeNetwork {
    const isBuiltIn = driver === undefined || driver === 'bridge' || driver === 'overlay';
    if (external || ipam !== undefined || !isBuiltIn)
      this.#note(['networks', key], 'The preview gets a network of its own instead.');
    const options = isBuiltIn && !external ? driver_opts : undefined;
    return compact<ComposeNetwork>({ ...rest, name: nameInPreview(this.#preview, name), driver_opts: options });
  }

  #volume({ name, external, driver, driver_opts, ...rest }: ComposeVolume, key: string): ComposeVolume {
    if (external || (driver ?? 'local') !== 'local' || driver_opts !== undefined)
      this.#note(['volumes', key], 'The preview gets a local volume of its own instead.');
    return { ...rest, name: nameInPreview(this.#preview, name) };
  }

  /** Nothing can write to a secret or a config, so an external one stays. The manager checks that previews may use it. */
  #payload(payload: ComposePayload): ComposePayload {
    return payload.external ? payload : { ...payload, name: nameInPreview(this.#preview, payload.name) };
  }

  /** Leaves out the labels of a network, volume, secret or config. */
  #unlabeled<T extends { readonly labels?: Labels }>(object: T, path: KeyPath): T {
    const omitted = Object.keys(object.labels ?? {});
    if (omitted.length === 0) return object;
    this.#note(path, `A preview runs without the labels ${formatList(omitted)}.`);
    return { ...object, labels: {} };
  }

  #note(path: KeyPath, message: string): void {
    this.notes.push({ level: 'notice', ...located(locate(this.#project.source, path), message) });
  }
}

const splitList = (value: string) => value.split(',').map((entry) => entry.trim());
/** An invalid name stays as it is, so that the validation reports it. */
const splitHosts = (value: string) => splitList(value).map((host) => parseRouteHost(host) ?? host);

/** Returns the host names of a project's routes. Those that only redirect are left out, because they often have other domains. */
function hostsOf({ services }: ComposeModel): string[] {
  const labels = Object.values(services).flatMap(({ deploy }) => Object.entries(deploy?.labels ?? {}));
  return labels.flatMap(([label, value]) => (HOST_LABEL.test(label) ? splitHosts(value) : []));
}

function hasMemoryLimit({ deploy, mem_limit }: ComposeService): boolean {
  return Number(deploy?.resources?.limits?.memory ?? mem_limit ?? 0) > 0;
}

function limitStopGrace(period: string | undefined): string | undefined {
  const limit = msToNanos(MAX_PREVIEW_STOP_GRACE_MS);
  return (parseDuration(period ?? '') ?? 0) > limit ? formatDuration(limit) : period;
}

/** A misspelled label of Ruche stays, so that the preview fails with the same error as its stack would. */
function isKept(label: string): boolean {
  const isMisspelled = isReservedLabel(label) && findLabel(label) === undefined;
  return isMisspelled || isLabelAllowedInPreviews(label);
}

function withoutExcluded(labels: Labels): Labels {
  return Object.fromEntries(Object.entries(labels).filter(([label]) => isKept(label)));
}

function canRunAlone({ deploy, labels = {}, hostname = '', environment = {} }: ComposeService): boolean {
  const Env = Object.entries(environment).map(([name, value]) => `${name}=${value ?? ''}`);
  const ContainerSpec = { Labels: labels, Hostname: hostname, Env };
  return !hasDependentReplicas({ Labels: deploy?.labels ?? {}, TaskTemplate: { ContainerSpec } });
}
