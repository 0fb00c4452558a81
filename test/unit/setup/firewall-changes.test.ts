/** Setup's changes of a firewall can be undone, and cost no runtime setting. */
import t from 'tap';
import { undoOf } from '../../../cli/setup/firewall-undo.ts';
import { runtimeOnly } from '../../../cli/setup/firewalld-runtime.ts';

t.test('each opening has its closing', async (t) => {
  t.strictSame(undoOf('ufw allow 8080/tcp; ufw route allow in on lan0 out on arctun+'), [
    'ufw route delete allow in on lan0 out on arctun+',
    'ufw delete allow 8080/tcp',
  ]);
  const firewalld = [
    '--new-zone=arctic',
    '--zone=arctic --add-forward',
    '--new-policy=arctic-exit',
    '--zone=public --add-port=1/tcp --add-port=1/udp',
  ];
  t.strictSame(
    undoOf(`${firewalld.map((one) => `firewall-cmd --permanent ${one}`).join('; ')}; firewall-cmd --reload`),
    [
      '--zone=public --remove-port=1/tcp --remove-port=1/udp',
      '--delete-policy=arctic-exit',
      '--delete-zone=arctic',
    ].map((one) => `firewall-cmd --permanent ${one}`),
  );
});

t.test("firewalld's runtime settings are those that a reload would drop", async (t) => {
  const zone = (head, interfaces, ports, rule = '') =>
    `${head}\n  target: default\n  interfaces: ${interfaces}\n  ports: ${ports}\n  rich rules: \n${rule}\n`;
  const permanent = zone('public (default)', '', '22/tcp');
  const docker = zone('docker (active)', 'docker0', '80/tcp');
  t.strictSame(runtimeOnly(docker + zone('public (default, active)', 'wan0', '22/tcp'), permanent), []);
  t.strictSame(
    runtimeOnly(zone('public', '', '2222/tcp 22/tcp', '\trule family="ipv4" accept\n'), permanent),
    ['ports 2222/tcp in zone public', 'rule family="ipv4" accept in zone public'],
  );
});
