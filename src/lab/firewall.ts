import { runCommand } from './command.ts';
import { isHere } from './prerequisites.ts';

/** What the lab's hosts send, and what comes back. */
const rulesOf = (link: string): readonly (readonly string[])[] => [
  ['-i', link, '-j', 'ACCEPT'],
  ['-o', link, '-m', 'conntrack', '--ctstate', 'RELATED,ESTABLISHED', '-j', 'ACCEPT'],
];

/**
 * Lets a lab through a firewall that drops what the machine forwards unless a rule takes it, as Docker and ufw set it up. Leaves others
 * alone, also those that are not made with iptables.
 */
export async function passFirewall(link: string): Promise<void> {
  if (!(await isHere('iptables'))) return;
  if (!(await forwardRules()).includes('-P FORWARD DROP')) return;
  for (const rule of rulesOf(link)) await runCommand(['iptables', '-w', '-I', 'FORWARD', ...rule]);
}

/** Takes back what names the lab's link. */
export async function leaveFirewall(link: string): Promise<void> {
  if (!(await isHere('iptables'))) return;
  const ours = (await forwardRules()).filter((rule) => rule.split(' ').includes(link));
  for (const rule of ours) await runCommand(['iptables', '-w', ...rule.replace('-A', '-D').split(' ')]);
}

async function forwardRules(): Promise<string[]> {
  return (await runCommand(['iptables', '-w', '-S', 'FORWARD'])).split('\n');
}
