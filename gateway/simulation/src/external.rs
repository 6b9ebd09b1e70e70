//! Connections for wearable firmware that a test drives itself.

use protocol::{
    credential::ClientKind,
    frame::{FrameReader, MAX_BODY},
    handshake::Channel,
    testkit::ConnId,
};

use crate::{
    Sim,
    network::{Connection, End},
};

impl Sim {
    /// Opens a connection to the wearable port.
    pub fn dial(&mut self) -> ConnId {
        let id = self.connect(ClientKind::Wearable, Channel::Plain);
        self.external.insert(id, Vec::new());
        id
    }

    /// Sends bytes to the gateway on a [dialled](Self::dial) connection.
    pub fn send(&mut self, id: ConnId, bytes: &[u8]) {
        self.transmit(id, End::Gateway, bytes);
    }

    /// Takes the bytes that have arrived on a [dialled](Self::dial) connection.
    pub fn receive(&mut self, id: ConnId) -> Vec<u8> {
        std::mem::take(self.external.get_mut(&id).unwrap())
    }

    pub(crate) fn connect(&mut self, kind: ClientKind, channel: Channel) -> ConnId {
        let id = ConnId(self.next_connection);
        self.next_connection += 1;
        self.connections.insert(id, (Connection::default(), FrameReader::new(MAX_BODY)));
        self.node.accept(id, kind, channel);
        id
    }
}
