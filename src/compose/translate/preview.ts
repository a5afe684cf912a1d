/** Adapts a project to what a manager accepts from a preview. See docs/design/previews.md. */
import {
  hostInPreview,
  isExcludedFromPreviews,
  nameInPreview,
  type PreviewName,
  previewStackName,
} from '../../model/index.ts';
import { located, type Note } from '../diagnostics.ts';
import type { Project } from '../load/project.ts';
import type { ComposeModel, ComposeNetwork, ComposePayload, ComposeService, ComposeVolume } from '../load/schema.ts';
import { type KeyPath, locate } from '../load/tree.ts';
import { compact, mapValues, own } from '../records.ts';

type Labels = Readonly<Record<string, string>>;

const HOST_LABEL = /^ruche\.http\.([^.]+\.)?(host|redirect-from)$/;
/** These labels name other services, with or without the prefix of their stack. */
const SERVICE_LABEL = /^ruche\.(placement\.(with|apart)|http\.([^.]+\.)?forward-auth)$/;
/** These labels apply only to published ports. */
const PORT_LABELS = ['ruche.mesh', 'ruche.container.publish-addresses'];

/** Returns a small copy of a project that shares no volume, network, port or host name with the original. */
export function asPreview(project: Project, name: string): Project {
  const converter = new PreviewConverter(project, { parent: project.model.name, name });
  return { ...project, model: converter.convert(), notes: [...project.notes, ...converter.notes] };
}

class PreviewConverter {
  readonly notes: Note[] = [];
  readonly #project: Project;
  readonly #preview: PreviewName;

  constructor(project: Project, preview: PreviewName) {
    this.#project = project;
    this.#preview = preview;
  }

  convert(): ComposeModel {
    const { model } = this.#project;
    const { services, networks, volumes, secrets, configs } = model;
    if (this.#project.variableUsage.usesProjectName)
      this.#note(
        ['services'],
        `COMPOSE_PROJECT_NAME is ${model.name} in a preview too. To keep a name apart from the stack's, add RUCHE_PREVIEW.`,
      );
    return compact<ComposeModel>({
      ...model,
      name: previewStackName(this.#preview.parent, this.#preview.name),
      services: mapValues(services, (service, key) => this.#service(service, key)),
      networks: networks && mapValues(networks, (network, key) => this.#network(network, key)),
      volumes: volumes && mapValues(volumes, (volume, key) => this.#volume(volume, key)),
      secrets: secrets && mapValues(secrets, (secret) => this.#payload(secret)),
      configs: configs && mapValues(configs, (config) => this.#payload(config)),
    });
  }

  #service(service: ComposeService, key: string): ComposeService {
    const { deploy, labels, ports } = service;
    if (ports !== undefined)
      this.#note(['services', key, 'ports'], 'A preview publishes no ports. Use a route or "ruche port-forward".');
    const isSingle = canRunAlone(service);
    const replicas = deploy?.replicas ?? service.scale;
    return compact<ComposeService>({
      ...service,
      ports: undefined,
      scale: undefined,
      labels: labels && withoutExcluded(labels),
      deploy: compact<NonNullable<ComposeService['deploy']>>({
        ...deploy,
        mode: deploy?.mode === 'global' && isSingle ? 'replicated' : deploy?.mode,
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
    const { name } = this.#preview;
    const entries = value.split(',').map((entry) => entry.trim());
    if (HOST_LABEL.test(label)) return entries.map((host) => hostInPreview(name, host)).join(',');
    if (SERVICE_LABEL.test(label)) return entries.map((entry) => this.#serviceReference(entry)).join(',');
    if (!label.startsWith('ruche.http.')) return value;
    const secret = Object.values(this.#project.model.secrets ?? {}).find((each) => value === `secret:${each.name}`);
    return secret === undefined ? value : `secret:${this.#payload(secret).name}`;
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

  /** Nothing can write to a secret or a config, so an external one stays. It needs the usual privilege. */
  #payload(payload: ComposePayload): ComposePayload {
    return payload.external ? payload : { ...payload, name: nameInPreview(this.#preview, payload.name) };
  }

  #note(path: KeyPath, message: string): void {
    this.notes.push({ level: 'notice', ...located(locate(this.#project.source, path), message) });
  }
}

function withoutExcluded(labels: Labels): Labels {
  const isKept = (label: string) => !isExcludedFromPreviews(label) && !PORT_LABELS.includes(label);
  return Object.fromEntries(Object.entries(labels).filter(([label]) => isKept(label)));
}

/** The members of a replicated database, and replicas that know their number, may wait for the others. */
function canRunAlone({ deploy, labels, hostname = '', environment = {} }: ComposeService): boolean {
  const hasMembers =
    own(deploy?.labels, 'ruche.volume.rebuild') === 'true' || own(labels, 'ruche.probe.primary') !== undefined;
  return !hasMembers && ![hostname, ...Object.values(environment)].some((text) => text?.includes('.Task.Slot'));
}
