// Drives `ruche top` in tmux. The tests continue one session.
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { run, succeed } from '../../support/command.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { startService, waitForReplicas } from '../../support/services.ts';

let fixture: DaemonFixture;
const tmux = (...args: string[]) =>
  succeed('tmux', ['-f', '/dev/null', '-S', join(fixture.daemon.directory, 'tmux'), ...args]);
const press = (...keys: string[]) => tmux('send-keys', ...keys);
const screen = () => expect.poll(() => tmux('capture-pane', '-p'), { interval: 200 });
const modes = () => tmux('display-message', '-p', '#{alternate_on} #{cursor_flag} #{wrap_flag}');

function startTop(socket = fixture.daemon.socket): Promise<string> {
  const top = `sh -c 'echo $$ > ${fixture.daemon.directory}/pid; exec ${process.execPath} dist/ruche.mjs top --socket ${socket}'`;
  return press(`clear; was=$(stty -g); ${top}; code=$?; [ $was = $(stty -g) ] && echo restored $code`, 'Enter');
}

beforeAll(async () => {
  fixture = await createDaemonFixture('embedded', { configuration: { hostname: 'node1' } });
  await fixture.daemon.initSwarm();
  await startService(fixture.daemon, 'db');
  await startService(fixture.daemon, 'web', { replicas: 2, flags: ['--env', 'SLOT={{.Task.Slot}}'] });
  await tmux('new-session', '-d', '-x', '100', '-y', '20', 'sh');
});
afterAll(async () => {
  await tmux('kill-server').finally(() => fixture.dispose());
});

test('explains why it cannot start without a terminal or a daemon', async () => {
  expect((await run(process.execPath, ['dist/ruche.mjs', 'top'])).stderr).toContain('needs a terminal');
  await startTop('/missing.sock');
  await screen().toMatch(/cannot reach the daemon.*restored 1/s);
});

test('shows the usage of services, nodes and tasks', async () => {
  await startTop();
  await screen().toMatch(/web +2\/2 +[\d.]+% +[\d.]+ MiB/);
  expect(await modes()).toBe('1 0 0');
  await press('2');
  await screen().toMatch(/node1 +ready +[\d.]+% +[\d.]+% .* leader/);
  await press('Enter');
  await screen().toMatch(/Tasks of node1.*db\.1 +running +[\d.]+%/s);
});

test('filters and scales', async () => {
  await press('1', '/we', 'Enter', 'c', 'many', 'Enter');
  await screen().toContain('"many" is not a number');
  await screen().not.toContain('db');
  await press('c', '3', 'Enter');
  await waitForReplicas(fixture.daemon, 'web', 3);
  await screen().toMatch(/> web +3\/3/);
});

test('opens a shell in the selected task, and shows its log without escape sequences', async () => {
  await press('Enter', 'Down', 's');
  await screen().toContain('/ #');
  await press(String.raw`printf '\033[?1049lslot %s\n' $SLOT > /proc/1/fd/1; exit 3`, 'Enter');
  await screen().toContain('The shell in web.2 exited with status 3');
  await press('l');
  await screen().toMatch(/web\.2 \| started\n.*web\.2 \| slot 2/);
  expect(await modes()).toBe('1 0 0');
  // The first Esc closes the prompt, and the second one leaves the log.
  await press('/', 'Escape', 'Escape');
  await screen().toContain('> web.2');
});

test('fits a resized terminal', async () => {
  await tmux('resize-window', '-x', '30', '-y', '6');
  await screen().toMatch(/^Ruche.*\n.*\n.*NAME.*\n> web\.2.*\n.*\n l logs/);
  await tmux('resize-window', '-x', '100', '-y', '20');
  await screen().toMatch(/^(.*\n){19}.*q quit$/);
});

test('keeps the data during a lost connection, and catches up', async () => {
  await fixture.daemon.kill();
  await screen().toMatch(/web\.3.*out of date\. Reconnecting/s);
  await fixture.daemon.launch();
  await screen().not.toContain('out of date');
  await fixture.daemon.dockerOk(['service', 'scale', '--detach', 'web=1']);
  await screen().not.toContain('web.3');
});

test('restores the terminal after q and after SIGTERM', async () => {
  await press('q');
  await screen().toContain('restored 0');
  expect(await modes()).toBe('0 1 1');
  await startTop();
  await screen().toContain('All services');
  await succeed('sh', ['-c', `kill $(cat ${fixture.daemon.directory}/pid)`]);
  await screen().toContain('restored 143');
  expect(await modes()).toBe('0 1 1');
});
