import { type Command, InvalidArgumentError, Option } from 'commander';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import type { ServiceSummary, TaskSummary } from '../../../contract/index.ts';
import type { TaskSpec } from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../../shared/connection.ts';
import { type Inventory, nameOf, pickServices, readInventory, warnIfStale } from '../../shared/inventory.ts';
import { type ListFlags, quietOption } from '../../shared/options.ts';
import { formatAge, print, printJson, printPlain, printTable } from '../../shared/output.ts';
import { type StackFlag, StackOption, selectedStack } from '../../shared/project/project.ts';
import { formatRows } from './list-format.ts';

interface PsFlags extends ConnectionOptions, ListFlags, StackFlag {
  readonly all?: true;
  readonly allStacks?: true;
  readonly format?: string;
}

interface ListedTask extends TaskSummary {
  readonly Name: string;
  readonly Node: string;
  /** The state for people, which takes the task's readiness and its node into account. */
  readonly Status: string;
  /** Why the previous task of the replica has failed. It is all that shows a crash loop between two crashes. */
  readonly PreviousError: string | undefined;
}

type ListedService = ServiceSummary & { readonly Tasks: readonly ListedTask[] };

/** The fields of a task in `--format`. Those that Compose has too have its names. */
const FORMAT_FIELDS = [
  'ID',
  'Name',
  'Image',
  'Service',
  'Project',
  'Node',
  'State',
  'Status',
  'Ports',
  'Error',
] as const;
type FormatFields = Record<(typeof FORMAT_FIELDS)[number], string>;

/** More IDs would make the URL too long. */
const MAX_FILTERED_SERVICES = 100;
const MAX_LISTED_PORTS = 3;
/** A task that has run for this long is taken to have recovered from the failure of its predecessor. */
const RECOVERY_MS = 10 * 60_000;

export function registerPs(program: Command): void {
  withConnection(program.command('ps [services...]'))
    .summary('List the tasks of services')
    .description("List the tasks of services (default: the project's services, or else all)")
    .addOption(new StackOption())
    .addOption(new Option('-A, --all-stacks', "List all services, also in a project's directory").conflicts('stack'))
    .option('-a, --all', 'Also list the tasks that have been replaced')
    .option('--json', 'Print the services with their tasks as JSON')
    .addOption(formatOption())
    .addOption(quietOption('IDs'))
    .action(async (names: readonly string[], flags: PsFlags) => {
      const stack = names.length > 0 || flags.allStacks ? undefined : await selectedStack(flags.stack);
      const daemon = await resolveDaemon(flags);
      const inventory = await readInventory(daemon, ['node', 'service', 'task']);
      const services = withTasks(inventory, pickServices(inventory, names, stack), flags);
      if (flags.json) printJson(services);
      else if (flags.quiet) for (const { Tasks } of services) printPlain(...Tasks.map(({ ID }) => ID));
      else if (flags.format !== undefined && flags.format !== 'table')
        await printFormatted(daemon, flags.format, services);
      else printTable(['NAME', 'NODE', 'STATE', 'SINCE', 'PORTS', 'ERROR'], services.flatMap(rowsOf));
      warnIfStale(inventory);
    });
}

function formatOption(): Option {
  const fields = FORMAT_FIELDS.map((field) => `.${field}`).join(', ');
  const help = `"table", "json" for one task per line, a Go template, or "table TEMPLATE". The fields are ${fields}`;
  return new Option('--format <format>', help).conflicts(['json', 'quiet']).argParser((format) => {
    if (format === 'table' || format === 'json' || format.includes('{{')) return format;
    throw new InvalidArgumentError('Use table, json or a template such as {{.Name}}.');
  });
}

/** Adds the tasks to list to each service. They are ordered by replica, and then from new to old. */
export function withTasks(inventory: Inventory, services: readonly ServiceSummary[], flags: PsFlags): ListedService[] {
  const tasks = [...inventory.objects.values()].filter((object) => object.Kind === 'task');
  tasks.sort((a, b) => a.Slot - b.Slot || Date.parse(b.CreatedAt) - Date.parse(a.CreatedAt));
  const byService = Map.groupBy(tasks, ({ ServiceID }) => ServiceID);
  return services.map((service) => {
    const replicas = Map.groupBy(byService.get(service.ID) ?? [], ({ ID }) => nameOf(inventory, ID));
    const Tasks = [...replicas].flatMap(([Name, history]) => {
      const described = history.map((task, at) => ({
        ...task,
        Name,
        Node: nameOf(inventory, task.NodeID),
        Status: statusOf(inventory, task),
        PreviousError: history[at + 1]?.Error,
      }));
      const hasLiveTask = history.some(shouldRun);
      const mayRun = ({ State, Status }: ListedTask) => Status === 'stopping' || (State === 'running' && !hasLiveTask);
      return described.filter(
        (task, at) => flags.all || shouldRun(task) || mayRun(task) || (at === 0 && isUnreplaced(task)),
      );
    });
    return { ...service, Tasks };
  });
}

const shouldRun = ({ DesiredState }: TaskSummary) => DesiredState !== 'shutdown' && DesiredState !== 'remove';

/** The newest task of a replica stays in the list if it has ended on its own, or if its node is down. */
const isUnreplaced = ({ State, DesiredState }: TaskSummary) => DesiredState === 'shutdown' && State !== 'shutdown';

function statusOf({ objects }: Inventory, task: TaskSummary): string {
  // The state `ready` means that the container has not been started yet.
  if (task.State === 'ready') return 'waiting to start';
  if (task.State !== 'running') return task.State;
  const node = objects.get(task.NodeID ?? '');
  if (node?.Kind !== 'node' || node.State === 'down') return 'unknown (node down)';
  if (!shouldRun(task)) return 'stopping';
  if (task.Unready) return 'running (not ready)';
  return task.Role === undefined ? 'running' : `running (${task.Role})`;
}

function rowsOf(service: ListedService): string[][] {
  const ports = formatPorts(service);
  if (service.Tasks.length === 0) return [[service.Name, '-', service.Run ? 'scheduled' : 'no tasks', '-', ports]];
  return service.Tasks.map((task) => {
    const ageMs = Math.max(0, Date.now() - Date.parse(task.Since));
    const hasRecovered = task.State === 'complete' || (task.State === 'running' && ageMs > RECOVERY_MS);
    const previous = task.PreviousError === undefined || hasRecovered ? '' : `previous task: ${task.PreviousError}`;
    return [task.Name, task.Node || '-', task.Status, formatAge(ageMs / 1000), ports, task.Error ?? previous];
  });
}

async function printFormatted(
  daemon: DaemonAddress,
  format: string,
  services: readonly ListedService[],
): Promise<void> {
  const showsImages = /json|Image/.test(format) && services.length > 0;
  const images = showsImages ? await readImages(daemon, services) : new Map<string, string>();
  const rows = services.flatMap((service) => formatFieldsOf(service, images));
  print(...formatRows(format, FORMAT_FIELDS, rows));
}

/** Returns the image of each task by the task's ID. The inventory has only that of the service, which differs during an update. */
async function readImages(daemon: DaemonAddress, services: readonly ListedService[]): Promise<Map<string, string>> {
  const filters = services.length > MAX_FILTERED_SERVICES ? {} : { service: services.map(({ ID }) => ID) };
  const query = new URLSearchParams({ filters: JSON.stringify(filters) });
  const tasks = await fetchApi<Array<{ ID: string; Spec: TaskSpec }>>(daemon, `/tasks?${query}`);
  return new Map(tasks.map(({ ID, Spec }) => [ID, Spec.ContainerSpec?.Image ?? '']));
}

function formatFieldsOf(service: ListedService, images: ReadonlyMap<string, string>): FormatFields[] {
  const { Name, Stack = '' } = service;
  const nameInProject = Stack !== '' && Name.startsWith(`${Stack}_`) ? Name.slice(Stack.length + 1) : Name;
  return service.Tasks.map((task) => ({
    ID: task.ID,
    Name: task.Name,
    Image: images.get(task.ID) ?? '',
    Service: nameInProject,
    Project: Stack,
    Node: task.Node,
    State: task.State,
    Status: task.Status,
    Ports: formatPorts(service, service.Ports.length),
    Error: task.Error ?? '',
  }));
}

function formatPorts({ Ports }: ServiceSummary, limit = MAX_LISTED_PORTS): string {
  const listed = Ports.slice(0, limit).map(
    ({ Addresses = ['*'], PublishedPort, TargetPort, Protocol }) =>
      `${Addresses.join('+')}:${PublishedPort || 'auto'}->${TargetPort}/${Protocol}`,
  );
  return listed.join(', ') + (Ports.length > listed.length ? ` and ${Ports.length - listed.length} more` : '');
}
