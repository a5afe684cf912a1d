import type { ImageRunConfig, Images } from '../../../images/index.ts';
import type { CommitRequest } from '../../interface/local.ts';
import { readChanges, readLayerPaused } from '../archive/changes.ts';
import type { EngineContext } from '../context.ts';
import { effectiveHealthcheck } from '../health/health.ts';
import { inspectEnvironment } from '../spec/environment.ts';
import type { Container } from './container.ts';

/** A container of the new image would be taken for a task, or for a part of a stack, if it inherited these labels. */
const ORCHESTRATOR_LABEL = /^com\.docker\.(swarm|stack)\./;

/** Creates an image from a container's files and settings, as `docker commit` does, and returns its ID. */
export async function commitContainer(
  context: EngineContext,
  images: Images,
  container: Container,
  { settings, pause, ...options }: CommitRequest,
): Promise<string> {
  const { create, image, args } = container.record;
  const { signal } = options;
  const own = withSettings(image.config, create);
  const labels = Object.entries(own.Labels ?? {}).filter(([name]) => !ORCHESTRATOR_LABEL.test(name));
  const id = await images.commit({
    ...options,
    baseId: image.id,
    run: withSettings({ ...own, Labels: Object.fromEntries(labels) }, settings),
    createdBy: args.join(' '),
    layer: pause ? readLayerPaused(context, container, signal) : readChanges(context, container, 'layer', signal),
  });
  context.events.emit(container.record, 'commit', { comment: options.comment ?? '', imageID: id });
  return id;
}

/** Lays the settings of a container, or those of a commit request, over an image's. Lists replace, and maps and `Env` merge. */
function withSettings(base: ImageRunConfig, settings: CommitRequest['settings']): ImageRunConfig {
  const { Entrypoint, Cmd, User, WorkingDir, StopSignal, Shell, OnBuild } = settings;
  // As for a container, a new entrypoint discards the command, and an empty string removes the entrypoint.
  const inheritedCommand = Entrypoint?.length ? [] : base.Cmd;
  const isEntrypointRemoved = Entrypoint?.length === 1 && Entrypoint[0] === '';
  const merged = {
    User: User || base.User,
    ExposedPorts: { ...base.ExposedPorts, ...settings.ExposedPorts },
    Env: inspectEnvironment(base.Env ?? [], settings.Env ?? []),
    Entrypoint: isEntrypointRemoved ? [] : (Entrypoint ?? base.Entrypoint),
    Cmd: Cmd?.length ? Cmd : inheritedCommand,
    Volumes: { ...base.Volumes, ...settings.Volumes },
    WorkingDir: WorkingDir || base.WorkingDir,
    Labels: { ...base.Labels, ...settings.Labels },
    StopSignal: StopSignal || base.StopSignal,
    Healthcheck: healthcheckOf(base, settings),
    Shell: Shell?.length ? Shell : base.Shell,
    OnBuild,
  };
  const isSet = (value: unknown) => value !== undefined && Object.keys(value as object).length > 0;
  return Object.fromEntries(Object.entries(merged).filter(([, value]) => isSet(value)));
}

/** The API's durations can be bigints, which an image's configuration cannot hold. */
function healthcheckOf(base: ImageRunConfig, settings: CommitRequest['settings']): ImageRunConfig['Healthcheck'] {
  const check = effectiveHealthcheck({ ...settings, Image: '' }, base);
  const toJson = (value: unknown) => (typeof value === 'bigint' ? Number(value) : value);
  return check && Object.fromEntries(Object.entries(check).map(([name, value]) => [name, toJson(value)]));
}
