/** Fixed vectors hold the model to the released format. The compliance suite holds the relay to the model. */
import t from 'tap';
import { confirmAnswer } from '../../../../src/engines/reach/carrier-handshake.ts';
import {
  createSealer,
  deriveSecrets,
  encodeHeader,
  encodeHello,
  encodeOpen,
  FRAME,
} from './carrier-model.ts';

const session = {
  sessionId: '000102030405060708090a0b0c0d0e0f',
  key: Buffer.alloc(32, 0x11),
  initiator: true,
};
const nonce = Buffer.alloc(32, 0x22);
const welcome = Buffer.concat([Buffer.from('ARC1'), Buffer.alloc(32, 0x33)]);
const { toAcceptor, toDialer, transcript } = deriveSecrets(
  session.key,
  encodeHello('ARC1', session.sessionId, nonce),
  welcome,
);

t.test('keys and frames have the bytes of version 1', async (t) => {
  t.equal(toAcceptor.toString('hex'), '838ead6de144f9ae96ed6a921e2e49bfd384ca147bc97fd1947e0d6560ce0857');
  t.equal(toDialer.toString('hex'), 'cc6a6e20c65c93002f3fa929ce53f617fcff448f4e426cab070eae457bdd95ad');
  t.equal(transcript.toString('hex'), '7f3201319e90476043be6eaf575013cae0b221a887205e2875296e75fecbd121');
  t.equal(
    createSealer(Buffer.alloc(32, 0x44)).seal(FRAME.data, Buffer.from('hello')).toString('hex'),
    '010000050b39d8c66104c13cab89e2787e5192128d07f83685',
  );
  t.equal(encodeHeader(FRAME.data, 65_536).toString('hex'), '01010000');
  t.equal(
    encodeOpen({
      flow: 7,
      serviceId: 'svc_1',
      destination: { address: '10.0.0.1', port: 443 },
      source: { address: '192.0.2.9', port: 50_000 },
    }).toString('hex'),
    '00000007' + '04' + '00' + '01bb' + 'c350' + '05' + '0a000001' + 'c0000209' + '7376635f31',
  );
});

t.test('the port probe believes only an acceptor with the session key', async (t) => {
  const answer = Buffer.concat([welcome, createSealer(toDialer).seal(FRAME.confirm, transcript)]);
  t.same(confirmAnswer(session, nonce, answer), createSealer(toAcceptor).seal(FRAME.confirm, transcript));
  for (const other of [{ initiator: false }, { key: Buffer.alloc(32, 0x12) }, { sessionId: 'ff'.repeat(16) }])
    t.equal(
      confirmAnswer({ ...session, ...other }, nonce, answer),
      undefined,
      `another ${Object.keys(other)}`,
    );
  t.equal(confirmAnswer(session, Buffer.alloc(32), answer), undefined, 'a replay');
  const flipped = (at: number) => Buffer.from(answer.map((byte, index) => (index === at ? byte ^ 1 : byte)));
  t.same(
    [...answer.keys()].filter((at) => confirmAnswer(session, nonce, flipped(at))),
    [],
    'a changed byte',
  );
});
