import { type CodeOf, defineErrors, messageOf } from '../base/index.ts';
import { COMMAND, commandOf, quoteCommand } from '../model/index.ts';

export const cliError = defineErrors({
  'shell-failed': { kind: 'internal', message: ({ reason }: { reason: string }) => reason },
  'logs-options-invalid': { kind: 'invalid', message: ({ reason }: { reason: string }) => reason },
  'option-path-missing': {
    kind: 'invalid',
    message: ({ option, value }: { option: string; value: string }) =>
      `${option} needs a path, but ${value} looks like an option; if that is the path, write ./${value}`,
  },
  'project-missing': {
    kind: 'invalid',
    message: ({ what }: { what: string }) => `name ${what}, or run this command in the directory of a Compose project`,
  },
  'project-unreadable': {
    kind: 'invalid',
    message: ({ cause }: { cause: unknown }) => `the project in this directory cannot be read: ${messageOf(cause)}`,
  },
  'object-unknown': {
    kind: 'notFound',
    message: ({ kind, name }: { kind: 'config' | 'network' | 'secret'; name: string }) =>
      `there is no ${kind} named ${name}; to list them, run: ${COMMAND[`${kind}Ls`]}`,
  },
  'dashboard-disabled': {
    kind: 'invalid',
    message: () => `the dashboard is off; to turn it on, run: ${commandOf({ Kind: 'enable-endpoint' })}`,
  },
  'recipe-unknown': {
    kind: 'notFound',
    message: ({ name }: { name: string }) =>
      `there is no recipe named ${name}; to list the recipes, run: ${COMMAND.recipeLs}`,
  },
  'recipe-not-updatable': {
    kind: 'invalid',
    message: ({ directory, reason }: { directory: string; reason: string }) => `cannot update ${directory}: ${reason}`,
  },
  'service-unknown': {
    kind: 'notFound',
    message: ({ name }: { name: string }) =>
      `service ${name} not found; to list the services, run: ${commandOf({ Kind: 'list-services' })}`,
  },
  'stack-without-services': {
    kind: 'notFound',
    message: ({ stack }: { stack: string }) =>
      `the stack ${stack} has no services on this cluster; deploy it, or put its name under "name:" in the Compose file, or pass --stack with a name from: ${commandOf({ Kind: 'list-stacks' })}`,
  },
  'service-not-ready': {
    kind: 'unavailable',
    message: ({ name, reason }: { name: string; reason: string }) =>
      `${name}: ${reason}\nTo investigate, run: ${commandOf({ Kind: 'explain', Service: name })}`,
  },
  'restart-without-replicas': {
    kind: 'invalid',
    message: ({ names }: { names: string }) =>
      `${names}: there are no replicas to restart; start a service with "${COMMAND.scale}", or a scheduled job with "${COMMAND.cronRun}"; to repeat another job, name it`,
  },
  'scale-argument-invalid': {
    kind: 'invalid',
    message: ({ text }: { text: string }) => `invalid argument "${text}"; use SERVICE=COUNT, such as web=3`,
  },
  'scale-mode-invalid': {
    kind: 'invalid',
    message: ({ name, mode }: { name: string; mode: string }) =>
      `${name} has the mode ${mode}, and only replicated services can be scaled; nothing was changed`,
  },
  'cluster-update-invalid': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `the cluster was not updated: ${reason}`,
  },
  'node-update-invalid': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `no node was updated: ${reason}`,
  },
  'node-update-failed': {
    kind: 'unavailable',
    message: ({ name, reason }: { name: string; reason: string }) => `cannot update the node ${name}: ${reason}`,
  },
  'format-invalid': {
    kind: 'invalid',
    message: ({ reason, fields }: { reason: string; fields: string }) =>
      `invalid --format: ${reason}; the fields are ${fields}`,
  },
  'preview-name-invalid': {
    kind: 'invalid',
    message: ({ name, parent, maxLength }: { name: string; parent: string; maxLength: number }) =>
      `"${name}" cannot name a preview of ${parent}; use up to ${maxLength} lowercase letters, digits and single hyphens, such as pr-12`,
  },
  'preview-data-unavailable': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `--with-data is not possible, because ${reason}`,
  },
  'preview-removal-pending': {
    kind: 'unavailable',
    message: ({ name, reason }: { name: string; reason: string }) =>
      `the preview ${name} is not removed yet, because ${reason}; the cluster keeps trying`,
  },
  'stack-name-required': {
    kind: 'invalid',
    message: () => `to delete volumes without a prompt, name the stack: ${COMMAND.stackRm} --volumes --yes STACK`,
  },
  'encryption-unconfirmed': {
    kind: 'unavailable',
    message: ({ nodes }: { nodes: string }) =>
      `the setting is saved, but these nodes have not confirmed it: ${nodes}. A node with the former setting is cut off from the others, and switches when it reconnects. See ${quoteCommand({ Kind: 'show-status' })}, and then repeat this command`,
  },
  'logs-interrupted': {
    kind: 'unavailable',
    message: ({ lastTime }: { lastTime: string | undefined }) =>
      `lost the connection to the manager, so the output is incomplete; run the command again${lastTime === undefined ? '' : ` with --since ${lastTime}`}`,
  },
  'cluster-command-failed': {
    kind: 'unavailable',
    message: ({ lines }: { lines: readonly string[] }) => lines.join('\n'),
  },
  'dns-zone-failing': {
    kind: 'unavailable',
    message: ({ reasons }: { reasons: readonly string[] }) =>
      ['the zone is enabled, but not all of its name servers run:', ...reasons].join('\n  '),
  },
  'dns-zone-missing': {
    kind: 'invalid',
    message: () => '--dns-servers needs a zone: add --dns-zone ZONE',
  },
  'floating-address-failing': {
    kind: 'unavailable',
    message: ({ reasons }: { reasons: readonly string[] }) =>
      [
        'the floating address does not work. The nodes keep trying until you pass --no-floating-address:',
        ...reasons,
      ].join('\n  '),
  },
  'floating-address-split': {
    kind: 'unavailable',
    message: ({ reasons }: { reasons: readonly string[] }) =>
      ['the floating address was not kept, because the nodes could not elect one holder:', ...reasons].join('\n  '),
  },
  'ingress-not-running': {
    kind: 'unavailable',
    message: ({ reasons }: { reasons: readonly string[] }) =>
      `the ingress is enabled, but it does not work everywhere yet:\n  ${reasons.join('\n  ')}\nThe nodes keep trying. To follow them, run: ${commandOf({ Kind: 'inspect-ingress' })}`,
  },
  'ingress-renewal-failed': {
    kind: 'unavailable',
    message: ({ host, reason }: { host: string; reason: string }) => `${host} has no new certificate: ${reason}`,
  },
  'ingress-option-incomplete': {
    kind: 'invalid',
    message: ({ option, missing }: { option: string; missing: string }) =>
      `${option} needs ${missing} in the same command`,
  },
  'error-page-invalid': {
    kind: 'invalid',
    message: ({ file, expected }: { file: string; expected: string }) => `${file} must be ${expected}`,
  },
  'ingress-ca-missing': {
    kind: 'notFound',
    message: () => `the cluster has no internal CA yet; it is created by: ${commandOf({ Kind: 'enable-ingress' })}`,
  },
  'package-assembly-failed': {
    kind: 'invalid',
    message: ({ platform, reason }: { platform: string; reason: string }) =>
      `the ${platform} package for the servers could not be assembled (${reason}); fix that, or name other packages with --packages`,
  },
  'copy-refused': { kind: 'invalid', message: ({ reason }: { reason: string }) => `cannot copy: ${reason}` },
  'deploy-cache-without-build': {
    kind: 'invalid',
    message: () => '--no-cache builds the images, so it cannot be combined with --no-build',
  },
  'env-copy-refused': {
    kind: 'invalid',
    message: ({ source, reason }: { source: string; reason: string }) =>
      `nothing was copied from ${source}, because ${reason}`,
  },
  'input-too-large': {
    kind: 'invalid',
    message: ({ name, maxBytes }: { name: string; maxBytes: number }) =>
      `${name} is too large; the limit is ${maxBytes} bytes`,
  },
  'input-file-missing': {
    kind: 'notFound',
    message: ({ what, file }: { what: string; file: string }) => `the ${what} ${file} does not exist; check the path`,
  },
  'input-file-unreadable': {
    kind: 'invalid',
    message: ({ what, file, cause }: { what: string; file: string; cause: unknown }) =>
      `the ${what} ${file} cannot be read (${messageOf(cause)})`,
  },
  'login-name-unverified': {
    kind: 'invalid',
    message: ({ cause }: { cause: unknown }) =>
      `cannot verify the endpoint's certificate (${messageOf(cause)}); an administrator can add this name with: ${COMMAND.endpointEnable} --name`,
  },
  'login-ca-unverified': {
    kind: 'invalid',
    message: ({ cause }: { cause: unknown }) =>
      `cannot verify the endpoint's certificate (${messageOf(cause)}); name its CA with --ca-file`,
  },
  'endpoint-key-pair-incomplete': { kind: 'invalid', message: () => '--cert and --key must be used together' },
  'endpoint-not-served': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) =>
      `this manager cannot serve the endpoint (${reason}); free the port, or run: ${COMMAND.endpointEnable} --port PORT`,
  },
  'context-of-other-cluster': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      `the docker context "${name}" belongs to another cluster; choose another name with --name`,
  },
  'accepted-status-invalid': {
    kind: 'invalid',
    message: ({ value }: { value: string }) =>
      `invalid --accept-status "${value}"; use one HTTP status from 400 to 599`,
  },
  'duration-flag-invalid': {
    kind: 'invalid',
    message: ({ option, value }: { option: string; value: string }) =>
      `invalid ${option} "${value}"; use a duration such as 12h or 90d`,
  },
  'grant-limited-to-previews': {
    kind: 'invalid',
    message: ({ stack }: { stack: string }) =>
      `the present grant covers only the previews of ${stack}; add --previews-only to change it, or revoke it first to give access to the stack itself`,
  },
  'grant-not-held': {
    kind: 'notFound',
    message: ({ grants }: { grants: string }) => `there is no such grant; the current grants are: ${grants}`,
  },
  'login-address-invalid': {
    kind: 'invalid',
    message: ({ address }: { address: string }) => `invalid endpoint "${address}"; use https://HOST:PORT`,
  },
  'login-fingerprint-unusable': {
    kind: 'invalid',
    message: () => "the endpoint does not use the cluster's CA; omit --fingerprint, or use --ca-file",
  },
  'login-fingerprint-differs': {
    kind: 'invalid',
    message: ({ advice }: { advice: string }) => `the endpoint has another fingerprint; ${advice}`,
  },
  'login-ca-changed': {
    kind: 'conflict',
    message: ({ context }: { context: string }) =>
      `the context "${context}" trusts another CA; if the CA was rotated, pass the --fingerprint that an administrator prints with ${quoteCommand({ Kind: 'inspect-endpoint' })}, and for a second cluster, use --name`,
  },
  'logout-with-token': {
    kind: 'invalid',
    message: () =>
      `a token needs no logout; to revoke the token, run "${COMMAND.tokenRm}", and to end a login, name it with --context`,
  },
  'trust-claim-invalid': {
    kind: 'invalid',
    message: ({ text }: { text: string }) => `invalid claim "${text}"; write NAME=VALUE, as in repository_id=1234`,
  },
  'trust-repository-unknown': {
    kind: 'invalid',
    message: ({ path, reason }: { path: string; reason: string }) =>
      `cannot look up the ID of ${path} (${reason}); to go without the lookup, pass --repository-id`,
  },
  'trust-rule-invalid': { kind: 'invalid', message: ({ reason }: { reason: string }) => reason },
  'trust-rule-missing': {
    kind: 'invalid',
    message: ({ name }: { name: string }) =>
      `${name} is an ordinary user; to list the trust rules, run: ${commandOf({ Kind: 'list-trust-rules' })}`,
  },
  'token-stack-repeated': {
    kind: 'invalid',
    message: () => 'a token can be limited to only one stack; for several, create a user with a grant for each',
  },
  'command-needs-node': {
    kind: 'invalid',
    message: ({ name }: { name: string }) =>
      `"ruche ${name}" is not part of the client package; run it on a Linux machine that has the server package`,
  },
  'cluster-not-selected': {
    kind: 'invalid',
    message: () =>
      `no cluster is selected; run "${COMMAND.clusterCreate} USER@HOST" or "${COMMAND.login} URL", select a login with DOCKER_CONTEXT, or set RUCHE_URL and RUCHE_TOKEN`,
  },
  'project-on-other-drive': {
    kind: 'invalid',
    message: ({ path }: { path: string }) => `${path} is on another drive; run the command from that drive`,
  },
  'ssh-setup-on-windows': {
    kind: 'invalid',
    message: () => "this command shares SSH connections, which Windows' ssh cannot do; run it in WSL",
  },
  'run-unknown': {
    kind: 'invalid',
    message: ({ service }: { service: string }) =>
      `no such run is kept; see ${quoteCommand({ Kind: 'list-runs', Service: service })}`,
  },
  'run-without-tasks': {
    kind: 'invalid',
    message: ({ number }: { number: number }) =>
      `run ${number} has no tasks, or they were removed with their logs; to keep more, use "${COMMAND.dockerSwarmUpdate} --task-history-limit"`,
  },
  'login-canceled': { kind: 'invalid', message: () => 'the login was canceled' },
  'login-ca-file-outdated': {
    kind: 'invalid',
    message: ({ file }: { file: string }) =>
      `${file} does not contain the endpoint's current CA, which may have been rotated; use the --fingerprint that an administrator prints with: ${commandOf({ Kind: 'inspect-endpoint' })}`,
  },
  'login-browser-timeout': { kind: 'unavailable', message: () => 'the browser did not return in time; log in again' },
  'watch-failed': {
    kind: 'unavailable',
    message: ({ operation, cause }: { operation: string; cause: unknown }) =>
      `the result of the ${operation} is unknown (${messageOf(cause)}); the cluster continues it`,
  },
  'prompt-needs-terminal': {
    kind: 'invalid',
    message: ({ option }: { option: string }) => `the standard input is not a terminal; use ${option}`,
  },
  'destination-name-invalid': {
    kind: 'invalid',
    message: () =>
      'the first argument must be the name of a destination, with up to 63 letters, digits, dots, hyphens and underscores',
  },
  'destination-url-twice': {
    kind: 'invalid',
    message: () => 'give the URL as an argument or with --url-file, not both',
  },
  'registry-invalid': {
    kind: 'invalid',
    message: ({ address }: { address: string }) =>
      `"${address}" is not a registry; write it as in an image name, such as ghcr.io or registry.example.com:5000`,
  },
  'upload-needs-archive': {
    kind: 'invalid',
    message: () => `name an archive, or pipe one in: ${COMMAND.dockerSave} IMAGE | ${COMMAND.imageUpload}`,
  },
  'upload-interrupted': { kind: 'unavailable', message: () => 'the upload was interrupted; repeat it to continue' },
  'upload-needs-name': {
    kind: 'invalid',
    message: ({ id }: { id: string }) => `image ${id} has no name in the archive; give it one with --tag`,
  },
  'upload-not-accepted': {
    kind: 'unavailable',
    message: ({ name }: { name: string }) =>
      `the manager is still missing layers of ${name} that were sent; if a load balancer is in between, make it keep a client on one manager`,
  },
  'passwords-differ': { kind: 'invalid', message: () => 'the passwords differ' },
  'output-file-exists': {
    kind: 'conflict',
    message: ({ file }: { file: string }) => `${file} already exists; choose another file name or remove it`,
  },
  'backup-directory-missing': {
    kind: 'notFound',
    message: ({ directory }: { directory: string }) =>
      `the directory ${directory} does not exist; create it or choose another path`,
  },
  'input-file-is-directory': {
    kind: 'invalid',
    message: ({ what, file }: { what: string; file: string }) => `the ${what} ${file} is a directory; specify a file`,
  },
  'passphrase-file-required': {
    kind: 'invalid',
    message: () => '--passphrase-file is required: specify a file with the passphrase or unlock key, or - for stdin',
  },
  'passphrase-file-empty': {
    kind: 'invalid',
    message: ({ file }: { file: string }) => `the passphrase in ${file} is empty`,
  },
  'release-key-missing': {
    kind: 'invalid',
    message: () =>
      'the packages at RUCHE_RELEASE_URL cannot be verified without a key; name its file with RUCHE_RELEASE_KEY or --packages-key',
  },
  'manager-count-invalid': {
    kind: 'invalid',
    message: ({ machines }: { machines: number }) =>
      `--managers must be an odd number, and at most the number of machines (${machines})`,
  },
  'cluster-command-interrupted': { kind: 'unavailable', message: () => 'interrupted' },
  'dial-stdio-remote': {
    kind: 'invalid',
    message: () => 'the SSH host selects a remote daemon; add a socket path to the URL',
  },
  'network-doctor-needs-root': {
    kind: 'forbidden',
    message: () => `inspecting this node's networks requires root; run: sudo ${COMMAND.networkDoctor}`,
  },
  'report-log-unavailable': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) =>
      `${reason}; run this command as root on a node, and add --daemon-log FILE if systemd does not run the daemon`,
  },
  'exec-option-misplaced': {
    kind: 'invalid',
    message: ({ option }: { option: string }) => `put options such as ${option} before the service name`,
  },
  'run-option-misplaced': {
    kind: 'invalid',
    message: ({ option }: { option: string }) =>
      `put options such as ${option} before the service name, or put -- before the arguments of the entrypoint`,
  },
  'run-input-not-terminal': {
    kind: 'invalid',
    message: () => 'the input is not a terminal; remove --tty, or add --no-interactive',
  },
  'run-variable-unset': {
    kind: 'invalid',
    message: ({ name }: { name: string }) => `the variable ${name} is not set here; use --env ${name}=VALUE`,
  },
  'run-aborted': {
    kind: 'conflict',
    message: ({ reason }: { reason: string }) => `the one-off task did not run to its end: ${reason}`,
  },
  'run-connection-lost': {
    kind: 'unavailable',
    message: ({ cause }: { cause: unknown }) =>
      `lost the connection to the one-off task, so its output may be incomplete and its result is unknown (${messageOf(cause)})`,
  },
  'rotation-unknown': {
    kind: 'unavailable',
    message: ({ cause }: { cause: unknown }) =>
      `the result of the rotation is unknown (${messageOf(cause)}); it is safe to repeat the command with the same content`,
  },
  'exec-result-lost': {
    kind: 'unavailable',
    message: () => 'the output of the command may be incomplete, because its manager or its container has stopped',
  },
  'exec-stream-failed': {
    kind: 'unavailable',
    message: ({ cause }: { cause: unknown }) =>
      `the output of the command may be incomplete, and the command may still run: ${messageOf(cause)}`,
  },
  'clone-ended': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) => `the copy cannot be used: ${reason}`,
  },
  'exec-session-ended': { kind: 'unavailable', message: () => 'the session ended while the command was still running' },
  'history-name-empty': {
    kind: 'invalid',
    message: () => 'the name of the service is empty; leave it out to see the history of all services',
  },
  'explain-name-invalid': {
    kind: 'invalid',
    message: ({ name }: { name: string }) => `${JSON.stringify(name)} is not a valid service name or task ID`,
  },
  'join-role-required': { kind: 'invalid', message: () => `--quiet needs a role: ${COMMAND.joinToken} --quiet worker` },
  'token-flag-required': {
    kind: 'invalid',
    message: () => `--token or --token-file is required; to get a token, run on a manager: ${COMMAND.joinToken}`,
  },
  'registry-helper-failed': {
    kind: 'unavailable',
    message: ({ program, address, reason }: { program: string; address: string; reason: string }) =>
      `${program} cannot provide the credentials for ${address}: ${reason}`,
  },
  'env-deploy-missing': { kind: 'invalid', message: () => '--yes, --detach and --trust need --deploy' },
  'env-value-unexpected': { kind: 'invalid', message: () => 'give only the names of the variables, without values' },
  'env-values-missing': {
    kind: 'invalid',
    message: () => 'write NAME=VALUE; only one variable can take its value from the standard input',
  },
  'env-value-not-text': {
    kind: 'invalid',
    message: ({ name }: { name: string }) =>
      `nothing was changed, because the value of ${name} is not UTF-8 text; encode it with base64, or use a secret with "file"`,
  },
  'env-value-empty': {
    kind: 'invalid',
    message: ({ name }: { name: string }) =>
      `nothing was changed, because the input is empty; for an empty value, write ${name}=`,
  },
  'env-file-empty': { kind: 'invalid', message: () => 'nothing was changed, because the input has no variables' },
  'stack-ingress-failed': {
    kind: 'unavailable',
    message: ({ name, reason }: { name: string; reason: string }) =>
      `${reason}\nThe nodes keep trying, and the deployment continues. To follow it, run: ${commandOf({ Kind: 'follow-deployment', Stack: name })}`,
  },
  'stack-plan-refused': {
    kind: 'invalid',
    message: ({ obstacle }: { obstacle: string }) => `nothing was changed, because ${obstacle}`,
  },
  'override-file-ignored': {
    kind: 'invalid',
    message: ({ reason, main, override }: { reason: string; main: string; override: string }) =>
      `nothing was changed, because ${reason}. To deploy without that file, add: -f ${main}\nTo deploy with it, add: -f ${main} -f ${override}\nFor "${COMMAND.run}", name the files in a variable instead: COMPOSE_FILE=${main}`,
  },
  'stack-plan-unconfirmed': {
    kind: 'invalid',
    message: ({ risks }: { risks: string }) =>
      `nothing was changed, because this plan ${risks}; to apply it, add --yes`,
  },
  'stack-submission-unknown': {
    kind: 'unavailable',
    message: ({ name, cause }: { name: string; cause: unknown }) =>
      `the deployment may or may not have started (${messageOf(cause)}); to find out, run: ${commandOf({ Kind: 'list-revisions', Stack: name })}`,
  },
  'change-declined': { kind: 'invalid', message: () => 'nothing was changed' },
  'preview-project-unsafe': {
    kind: 'invalid',
    message: ({ action }: { action: string }) => `a preview cannot ${action}`,
  },
  'build-cache-unsafe': {
    kind: 'invalid',
    message: ({ service, entry, reason }: { service: string; entry: string; reason: string }) =>
      `service ${service} cannot write its build cache to ${entry}: ${reason}`,
  },
  'stack-unknown': {
    kind: 'notFound',
    message: ({ name }: { name: string }) =>
      `there is no stack ${name}; to list the stacks, run: ${commandOf({ Kind: 'list-stacks' })}`,
  },
  'stack-service-unknown': {
    kind: 'invalid',
    message: ({ name, known }: { name: string; known: string }) =>
      `the project has no service ${name}, or its profile is not enabled; it has ${known}`,
  },
  'stack-revision-invalid': {
    kind: 'invalid',
    message: ({ text }: { text: string }) =>
      `"${text}" is not a revision; "${COMMAND.stackHistory}" lists their numbers`,
  },
  'stack-watch-failed': {
    kind: 'unavailable',
    message: ({ name, cause }: { name: string; cause: unknown }) =>
      `the result of the deployment is unknown (${messageOf(cause)}); the cluster continues it, and you can follow it with: ${commandOf({ Kind: 'follow-deployment', Stack: name })}`,
  },
  'stack-volumes-denied': {
    kind: 'invalid',
    message: () =>
      'deleting volumes requires the admin role or the privilege containers, so nothing was removed; to keep the volumes, omit --volumes',
  },
  'stack-not-started': {
    kind: 'conflict',
    message: ({ name, reason }: { name: string; reason: string }) =>
      `the stack is back with its data, but it cannot start: ${reason}\nOnce that is solved, run: ${commandOf({ Kind: 'roll-back-stack', Stack: name })}`,
  },
  'stack-volumes-remain': {
    kind: 'unavailable',
    message: ({ stack, problems }: { stack: string; problems: readonly string[] }) =>
      `the stack is removed, but some of its volumes may remain:\n  ${problems.join('\n  ')}\nYou can run the command again. To undo it instead, run: ${commandOf({ Kind: 'restore-stack', Stack: stack })}`,
  },
  'export-directory-missing': {
    kind: 'notFound',
    message: ({ directory }: { directory: string }) => `the directory ${directory} does not exist; create it first`,
  },
  'export-declined': {
    kind: 'invalid',
    message: () => 'nothing was exported; to export without the values of the secrets, add --no-secrets',
  },
  'node-mapping-invalid': {
    kind: 'invalid',
    message: ({ pair }: { pair: string }) => `--node needs two hostnames as OLD=NEW, not "${pair}"`,
  },
  'migrate-command-interrupted': { kind: 'unavailable', message: () => 'the command was interrupted' },
  'forward-ports-invalid': {
    kind: 'invalid',
    message: ({ text }: { text: string }) =>
      `invalid ports "${text}"; use LOCAL:REMOTE with TCP ports from 1 to 65535, such as 8080:80`,
  },
  'forward-listen-failed': {
    kind: 'conflict',
    message: ({ local, cause, remote }: { local: number; cause: unknown; remote: number }) =>
      `cannot listen on port ${local} (${messageOf(cause)}); choose another local port, or use :${remote} for a free one`,
  },
  'target-name-invalid': {
    kind: 'invalid',
    message: ({ name }: { name: string }) => `${JSON.stringify(name)} is not a service or task name`,
  },
  'target-task-not-running': {
    kind: 'conflict',
    message: ({ name, state }: { name: string; state: string }) => `task ${name} is not running; its state is ${state}`,
  },
  'target-unknown': {
    kind: 'notFound',
    message: ({ name }: { name: string }) =>
      `no service or task is named ${JSON.stringify(name)}; to list the services, run: ${commandOf({ Kind: 'list-services' })}`,
  },
  'target-has-no-task': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      `service ${name} has no running task; run: ${commandOf({ Kind: 'explain', Service: name })}`,
  },
  'top-needs-terminal': {
    kind: 'invalid',
    message: () => `top needs a terminal; use "ssh -t" on a remote host, or "${COMMAND.status} --json" in a script`,
  },
  'replica-count-invalid': {
    kind: 'invalid',
    message: ({ count }: { count: string }) => `"${count}" is not a number of replicas; press c to try again`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    cli: CodeOf<typeof cliError>;
  }
}
