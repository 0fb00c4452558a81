"""ends.py server | client ADDRESS...: the two ends of long connections, one of each kind to each address.

The speaker of a connection sends random bytes and compares the echo. A busy one never pauses for long. An idle one speaks once, and
again for each SIGUSR1. After SIGUSR2 the speaker half-closes. Each line of output is `WORD ADDRESS KIND [VALUE]`.
"""
import os, select, signal, socket, sys, threading, time

KINDS = {7100: 'busy-client', 7101: 'busy-server', 7102: 'idle-client', 7103: 'idle-server'}
role, asked, ending = sys.argv[1], 0, False

def say(*words): os.write(1, (' '.join(map(str, words)) + '\n').encode())
def run(work, *args): threading.Thread(target=work, args=args).start()

def send(s, data, failures):
    try: s.sendall(data)
    except OSError as error: failures.append(error)

def speak(s, name, busy):
    answered, echo, failures = -1, s.makefile('rb'), []
    while not ending:
        if busy or answered < asked:
            question, sent = asked, os.urandom(200_000 if busy else 3_000)
            sender = threading.Thread(target=send, args=(s, sent, failures)); sender.start()
            back = echo.read(len(sent)); sender.join()
            if failures: raise failures[0]
            if back != sent: return say('corrupt', name)
            if answered < question: answered = question; say(f'alive-{question}', name, int(time.time() * 1000))
        if select.select([s], [], [], 0.05)[0]: return say('corrupt' if s.recv(1) else 'ended', name)
    s.shutdown(socket.SHUT_WR)
    say('closed' if echo.read() == b'bye' else 'corrupt', name)

def answer(s, name):
    while data := s.recv(65536): s.sendall(data)
    say('ended', name)
    s.sendall(b'bye')

def serve(s, address, port):
    kind = KINDS[port]; name = f'{address} {kind}'
    try: speak(s, name, kind.startswith('busy')) if kind.endswith(role) else answer(s, name)
    except OSError: say('reset', name, role, int(time.time() * 1000))
    s.close()

def accept(listener, port):
    while True:
        s, (source, _) = listener.accept()
        say('accepted', s.getsockname()[0], KINDS[port], source)
        run(serve, s, s.getsockname()[0], port)

signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGUSR1, signal.SIGUSR2})
for port in KINDS:
    if role == 'server': run(accept, socket.create_server(('', port)), port)
    for address in sys.argv[2:]: run(serve, socket.create_connection((address, port)), address, port)
say('ready')
while True:
    if signal.sigwait({signal.SIGUSR1, signal.SIGUSR2}) == signal.SIGUSR1: asked += 1
    else: ending = True
