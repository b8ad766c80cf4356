//! The codec of the two streams that every client keeps open: watches and renewals. Their messages are small, and tonic's
//! own codec would keep 8 KiB for each direction. This module must not know what the messages mean.

use prost::Message;
use std::marker::PhantomData;
use tonic::codec::{BufferSettings, Codec, CompressionEncoding};
use tonic::server::Grpc;
use tonic_prost::{ProstCodec, ProstDecoder, ProstEncoder};

/// The buffer grows for a larger message.
const BUFFER_BYTES: usize = 256;
/// How many bytes of ready responses may share a frame.
const BATCH_BYTES: usize = 32 << 10;

pub(in crate::etcd) struct StreamCodec<Response, Request>(PhantomData<(Response, Request)>);

impl<Response: Message + 'static, Request: Message + Default + 'static> StreamCodec<Response, Request> {
    pub(in crate::etcd) fn build_server(message_bytes_max: usize) -> Grpc<Self> {
        Grpc::new(Self(PhantomData))
            .accept_compressed(CompressionEncoding::Gzip)
            .max_decoding_message_size(message_bytes_max)
    }
}

impl<Response: Message + 'static, Request: Message + Default + 'static> Codec for StreamCodec<Response, Request> {
    type Encode = Response;
    type Decode = Request;
    type Encoder = ProstEncoder<Response>;
    type Decoder = ProstDecoder<Request>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstCodec::<Response, Request>::raw_encoder(BufferSettings::new(BUFFER_BYTES, BATCH_BYTES))
    }

    fn decoder(&mut self) -> Self::Decoder {
        ProstCodec::<Response, Request>::raw_decoder(BufferSettings::new(BUFFER_BYTES, BATCH_BYTES))
    }
}
